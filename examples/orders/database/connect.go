package database

import (
	"errors"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"
	_ "modernc.org/sqlite"             // the driver "sqlite"

	"github.com/postrider/postrider/outbox"
)

// errURL leaves the URL out, which may hold a password.
var errURL = errors.New("the URL must begin with postgres://, mysql://, mariadb:// or sqlite: and a directory")

var errOptions = errors.New("a mysql:// or mariadb:// URL supports only the option tls (true, skip-verify, preferred, false)")

func dialectOf(raw string) (outbox.Dialect, error) {
	scheme, rest, _ := strings.Cut(raw, ":")
	switch scheme {
	case "postgres", "postgresql":
		return outbox.Postgres, nil
	case "mysql":
		return outbox.MySQL, nil
	case "mariadb":
		return outbox.MariaDB, nil
	case "sqlite":
		if rest != "" {
			return outbox.SQLite, nil
		}
	}
	return "", errURL
}

// Connection returns the driver and what it takes for the URL of a database: a file with SQLite.
func Connection(raw string) (driver, source string, err error) {
	d, err := dialectOf(raw)
	if err != nil {
		return "", "", err
	}
	return connection(d, raw)
}

func connection(d outbox.Dialect, raw string) (driver, source string, err error) {
	switch d {
	case outbox.Postgres:
		return "pgx", raw, nil
	case outbox.SQLite:
		settings := url.Values{"_journal_mode": {"WAL"}, "_synchronous": {"NORMAL"}, "_txlock": {"immediate"}, "_busy_timeout": {"10000"}}
		path := url.URL{Path: filepath.ToSlash(strings.TrimPrefix(raw, "sqlite:"))}
		u := url.URL{Scheme: "file", Opaque: path.EscapedPath(), RawQuery: settings.Encode()} // After file://, a Windows drive would be a host.
		return "sqlite", u.String(), nil
	}
	u, err := url.Parse(raw)
	if err != nil {
		return "", "", errURL
	}
	c := mysql.NewConfig()
	c.Net, c.Addr, c.DBName = "tcp", u.Host, strings.Trim(u.Path, "/")
	if u.Port() == "" {
		c.Addr += ":3306"
	}
	options := u.Query()
	c.TLSConfig = options.Get("tls")
	if options.Del("tls"); len(options) > 0 {
		return "", "", errOptions
	}
	c.User = u.User.Username()
	c.Passwd, _ = u.User.Password()
	c.InterpolateParams = true  // a statement is one round trip, not two
	c.ReadTimeout = time.Minute // for COMMIT, which knows no context
	// Gap locks of REPEATABLE READ make orders of new articles block each other.
	isolation := "transaction_isolation"
	if d == outbox.MariaDB {
		isolation = "tx_isolation" // the only name before 11.1
	}
	c.Params = map[string]string{isolation: "'READ-COMMITTED'"}
	return "mysql", c.FormatDSN(), nil
}
