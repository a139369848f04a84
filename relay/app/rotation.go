package app

import (
	"crypto/tls"
	"errors"
	"net"
	"os"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/postrider/postrider/relay/internal/db"
	"github.com/postrider/postrider/relay/internal/db/dburl"
)

// awaitsRotation reports whether credentials from a file, or a certificate, have stopped working since the first login.
// The file usually changes some time before or after the server does, so this is no reason to exit.
func (a *app) awaitsRotation(err error) bool {
	const pgInvalidPassword, pgInvalidAuthorization, mysqlAccessDenied = "28P01", "28000", 1045
	var pg *pgconn.PgError
	refused := errors.As(err, &pg) && (pg.Code == pgInvalidPassword || pg.Code == pgInvalidAuthorization) ||
		db.IsMySQLError(err, mysqlAccessDenied)
	fromFile := a.cfg.StoreURL() != a.cfg.DatabaseURL()
	if u, err := dburl.Parse(a.cfg.DatabaseURL()); err == nil {
		_, inURL := u.User.Password()
		passfile := pg != nil && pg.Code == pgInvalidPassword && !inURL && !u.Query().Has("password") && os.Getenv("PGPASSWORD") == ""
		fromFile = fromFile || passfile || u.Query().Has("sslcert") || u.Query().Has("tls_cert")
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	alert, _ := errors.AsType[*net.OpError](err) // The server rejects a client certificate with a TLS alert.
	return a.loggedIn && (refused && fromFile || untrusted || alert != nil && alert.Op == "remote error")
}
