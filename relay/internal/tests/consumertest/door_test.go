package consumertest

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"net"
	"sync"
	"sync/atomic"
)

// door is a database that can be away: connections break and none is made.
type door struct {
	driver.Connector
	db      *sql.DB
	shut    atomic.Bool
	refused atomic.Int32
}

// closed reports whether the door is shut to one who has come.
func (d *door) closed() bool {
	if d.shut.Load() {
		d.refused.Add(1)
		return true
	}
	return false
}

var errAway = errors.New("connection refused")

// connector opens a driver's connections for one name.
type connector struct {
	d    driver.Driver
	name string
}

func (c connector) Connect(context.Context) (driver.Conn, error) { return c.d.Open(c.name) }
func (c connector) Driver() driver.Driver                        { return c.d }

// behindADoor opens the world's database once more, behind a door.
func (w *world) behindADoor() *door {
	d := &door{Connector: connector{w.db.Driver(), w.dsn}}
	d.db = sql.OpenDB(d)
	w.t.Cleanup(func() { _ = d.db.Close() })
	return d
}

func (d *door) Connect(ctx context.Context) (driver.Conn, error) {
	if d.closed() {
		return nil, errAway
	}
	conn, err := d.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return &doorConn{conn, d}, nil
}

// doorConn breaks when the door is shut. It is a plain driver.Conn, so that database/sql prepares each
// statement and every use passes by here.
type doorConn struct {
	driver.Conn
	d *door
}

func (c *doorConn) Prepare(query string) (driver.Stmt, error) {
	if c.d.closed() {
		return nil, driver.ErrBadConn
	}
	return c.Conn.Prepare(query)
}

func (c *doorConn) BeginTx(ctx context.Context, opts driver.TxOptions) (driver.Tx, error) {
	if c.d.closed() {
		return nil, driver.ErrBadConn
	}
	tx, err := c.Conn.(driver.ConnBeginTx).BeginTx(ctx, opts)
	return doorTx{tx, c.d}, err
}

// doorTx gets no answer to its ROLLBACK while the door is shut, as on a real connection.
type doorTx struct {
	driver.Tx
	d *door
}

func (t doorTx) Rollback() error {
	if err := t.Tx.Rollback(); !t.d.closed() {
		return err
	}
	return driver.ErrBadConn
}

func (c *doorConn) Ping(context.Context) error {
	if c.d.closed() {
		return driver.ErrBadConn
	}
	return nil
}

// cutter dials until it is cut: then its connections are gone and none is made, as for a process that was
// killed.
type cutter struct {
	mu    sync.Mutex
	conns []net.Conn
	gone  bool
}

func (c *cutter) dial(ctx context.Context, network, address string) (net.Conn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.gone {
		return nil, errAway
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err == nil {
		c.conns = append(c.conns, conn)
	}
	return conn, err
}

func (c *cutter) cut() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.gone = true
	for _, conn := range c.conns {
		_ = conn.Close()
	}
}
