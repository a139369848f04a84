package mysql

import (
	"cmp"
	"context"
	"net"

	driver "github.com/go-sql-driver/mysql"

	"github.com/postrider/postrider/relay/internal/source/db/primary"
	"github.com/postrider/postrider/relay/internal/source/mysql/mysqldialect"
)

// followPrimary sends the connections of c to the writable one of the hosts.
func followPrimary(c *driver.Config, raw string, hosts []string) error {
	cluster := primary.Register(raw, hosts, func(ctx context.Context, host string) (primary.Server, error) { return askHost(ctx, raw, host) })
	c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		return cluster.Dial(ctx, new(net.Dialer), network, address)
	}
	return c.Apply(driver.BeforeConnect(func(ctx context.Context, c *driver.Config) error { return aim(ctx, c, raw) }))
}

// aim points a configuration at the primary, with the current contents of password and certificate files.
func aim(ctx context.Context, c *driver.Config, raw string) error {
	host, err := primary.Of(raw).Host(ctx, c.Timeout)
	if err != nil {
		return err
	}
	if current, _, err := parseHost(raw, host); err == nil {
		if current.TLS == nil && c.TLS != nil && host != c.Addr { // the driver derived it from the first host
			current.TLS = replicationTLS(current)
		}
		c.User, c.Passwd, c.TLS = current.User, current.Passwd, cmp.Or(current.TLS, c.TLS)
	}
	c.Addr = host
	return nil
}

func askHost(ctx context.Context, raw, host string) (server primary.Server, err error) {
	c, _, err := parseHost(raw, host)
	if err != nil {
		return server, err
	}
	server, err = askServer(ctx, c)
	if n := number(err); n == errUnknownDatabase || n == errNoDatabaseRight { // the answer also serves the server's other databases
		c.DBName = ""
		server, err = askServer(ctx, c)
	}
	if number(err) == errAccessDenied {
		server.Denied = err
	}
	return server, nameLogin(setup(err, c), raw)
}

func askServer(ctx context.Context, c *driver.Config) (server primary.Server, err error) {
	db, err := open(c)
	if err != nil {
		return server, err
	}
	defer db.Close()
	if server.ID, _, _, err = mysqldialect.Server(ctx, db); err == nil {
		err = db.QueryRowContext(ctx, "SELECT NOT "+demoted).Scan(&server.Writable)
	}
	return server, err
}
