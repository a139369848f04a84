package pgconnect

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"os"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/postrider/postrider/relay/internal/text/reload"
)

// parseFiles has pgx parse a connection string, which reads the files that it names. They may be half-written.
func parseFiles(url, current string) (*pgx.ConnConfig, error) {
	value := reload.Shared[*pgx.ConnConfig]("database credentials", url, os.Getenv("PGPASSWORD"), os.Getenv("PGPASSFILE"))
	config, err := value.Get(func(last *pgx.ConnConfig) (*pgx.ConnConfig, error) {
		next, err := pgx.ParseConfig(current)
		switch {
		case err != nil:
			return nil, parseError(err)
		case last != nil && next.User == last.User && next.Password == "" && last.Password != "":
			next.Password = last.Password // pgx ignores a passfile that it cannot read.
		}
		return next, nil
	})
	if err != nil {
		return nil, err
	}
	return config.Copy(), nil
}

// followFiles gives each connection the current user, password and CA certificates. pgx itself rereads sslcert and sslkey.
func followFiles(config *pgx.ConnConfig, url string) {
	// pgx gives each connection its own copy of the configuration.
	config.AfterNetConnect = func(_ context.Context, c *pgconn.Config, conn net.Conn) (net.Conn, error) {
		if current, err := parseURL(url); err == nil {
			c.User, c.Password = current.User, cmp.Or(current.Password, c.Password)
		}
		return conn, nil
	}
	for _, e := range endpoints(config) {
		t := e.TLSConfig
		if t == nil || t.RootCAs == nil || t.InsecureSkipVerify && t.VerifyPeerCertificate == nil {
			continue // This mode checks no certificate against a file.
		}
		first, host := t.RootCAs, t.ServerName
		if t.InsecureSkipVerify { // verify-ca
			host = ""
		}
		// crypto/tls cannot replace RootCAs for one handshake, so the hook takes over its check.
		t.InsecureSkipVerify, t.VerifyPeerCertificate = true, nil
		t.VerifyConnection = func(s tls.ConnectionState) error {
			roots := first
			if current, err := parseURL(url); err == nil {
				for _, now := range endpoints(current) {
					if now.TLSConfig != nil && now.TLSConfig.RootCAs != nil {
						roots = now.TLSConfig.RootCAs
					}
				}
			}
			return reload.Verify(s, roots, host)
		}
	}
}
