package main

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"

	"github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"
	_ "modernc.org/sqlite"             // the driver "sqlite"
)

// dataSource translates a URL for database/sql. Its errors do not quote the URL, which may hold a password.
func dataSource(raw string) (driver, source string, err error) {
	u, err := url.Parse(raw)
	if err != nil {
		return "", "", errors.New("invalid URL\npercent-encode special characters in the password")
	}
	switch u.Scheme {
	case "postgres", "postgresql":
		return "pgx", raw, nil
	case "mysql", "mariadb":
		c, err := mysql.ParseDSN("/?" + u.RawQuery)
		if err != nil {
			return "", "", fmt.Errorf("%w\ncorrect the URL's parameters", err)
		}
		c.Net, c.Addr, c.DBName = "tcp", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "3306")), strings.Trim(u.Path, "/")
		c.User = u.User.Username()
		c.Passwd, _ = u.User.Password()
		return "mysql", c.FormatDSN(), nil
	case "sqlite":
		if u.Opaque == ":memory:" {
			return "", "", errors.New("processes cannot share a database in memory\nname a file, as in sqlite:file.db")
		}
		return "sqlite", "file:" + cmp.Or(u.Opaque, u.EscapedPath()) + "?_pragma=busy_timeout(10000)", nil
	}
	return "", "", errors.New("unknown scheme\nuse postgres, mysql, mariadb or sqlite")
}

func openDatabase(ctx context.Context, rawURL string) (*sql.DB, error) {
	driver, source, err := dataSource(rawURL)
	if err != nil {
		return nil, err
	}
	db, err := sql.Open(driver, source)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	if err := db.PingContext(ctx); err != nil {
		_ = db.Close()
		return nil, fmt.Errorf("connect to the database: %w\ncheck -database", err)
	}
	return db, nil
}
