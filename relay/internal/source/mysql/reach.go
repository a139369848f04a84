package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"time"

	driver "github.com/go-sql-driver/mysql"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// OpenDB connects to database.url for work on tables rather than events. Why there is no connection it
// says in Open's words, as a Diagnosis; a context that ended is returned as it is.
func OpenDB(ctx context.Context, url string) (*sql.DB, error) {
	config, err := parseURL(url)
	if err != nil {
		return nil, err
	}
	db, err := open(config)
	if err != nil {
		return nil, err
	}
	greet, cancel := greeting(ctx, config)
	defer cancel()
	if err := db.PingContext(greet); err != nil {
		_ = db.Close()
		return nil, nameLogin(unreached(ctx, err, config), url)
	}
	return db, nil
}

// greeting bounds the first exchange with a server: the driver's own timeout ends with the dialling, and
// a server of another kind says nothing after it.
func greeting(ctx context.Context, c *driver.Config) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, 2*c.Timeout)
}

// unreached explains why the first exchange with a server failed.
func unreached(ctx context.Context, err error, c *driver.Config) error {
	if ctx.Err() != nil {
		return fmt.Errorf("connect to the database: %w", ctx.Err())
	}
	var network *net.OpError
	dialled := !errors.As(err, &network) || network.Op != "dial"
	if dialled && (errors.Is(err, context.DeadlineExceeded) || errors.Is(err, driver.ErrInvalidConn)) {
		return silence(ctx, err, c)
	}
	return setup(err, c)
}

// sslRequest is what a client of PostgreSQL may send first; the server answers with one letter.
var sslRequest = []byte{0, 0, 0, 8, 4, 210, 22, 47}

// silence asks a server that took the connection and did not greet whether it is a PostgreSQL.
func silence(ctx context.Context, err error, c *driver.Config) error {
	e := diagnosis.Unreachable.New("server "+c.Addr,
		"accepted the connection but sent no MySQL handshake").Wrap(err).Say("check that the host and port in database.url belong to a MySQL server")
	conn, dialErr := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, c.Net, c.Addr)
	if dialErr != nil {
		return e
	}
	defer func() { _ = conn.Close() }()
	answer := make([]byte, 16) // the greeting of MySQL is longer
	_ = conn.SetDeadline(time.Now().Add(time.Second))
	if _, err := conn.Write(sslRequest); err != nil {
		return e
	}
	n, _ := conn.Read(answer)
	switch {
	case n == 1 && (answer[0] == 'S' || answer[0] == 'N'):
		e.Kind, e.Reason = diagnosis.Usage, "the server is PostgreSQL, not MySQL"
		e.Fix = diagnosis.Say("correct the host and port in database.url\nor use a postgres://… URL")
	case n > 1:
		return setup(err, c) // it greets now
	}
	return e
}
