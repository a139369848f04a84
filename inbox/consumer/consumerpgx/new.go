package consumerpgx

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
)

// New returns a consumer that runs its transactions on a service's own pool. Build its handler with [Handle] or [Handler].
// It replaces Options.DB and Options.Dialect, and Options.Retry defaults to [consumer.PatientRetry]. Unless you set
// Options.MaxConcurrency, the consumers of one pool together leave a quarter of its connections free.
//
// The consumer never closes the pool. It resets it when the connections lead to a server that is read-only or silent.
// To check a stalled transaction, it briefly opens one connection beside the pool.
func New(pool *pgxpool.Pool, options consumer.Options) *consumer.Consumer {
	options.DB, options.Dialect = nil, outbox.Postgres
	options.Retry = cmp.Or(options.Retry, consumer.PatientRetry())
	if pool != nil { // Otherwise Run reports that there is no database.
		options.DB = sql.OpenDB(poolConnector{connector{stdlib.GetPoolConnector(pool)}, pool})
		options.DB.SetMaxIdleConns(0) // An idle connection goes back to the pool.
	}
	return consumer.New(options)
}

type poolConnector struct {
	connector
	pool *pgxpool.Pool
}

func (c poolConnector) Driver() driver.Driver {
	return poolDriver{beginner{c.Connector.Driver()}, c.pool}
}

// poolDriver implements consumerlink.Pool.
type poolDriver struct {
	beginner
	pool *pgxpool.Pool
}

func (d poolDriver) ResetPool() { d.pool.Reset() }

func (d poolDriver) PoolID() any { return d.pool }

func (d poolDriver) PoolUsage() (inUse, size int) {
	s := d.pool.Stat()
	return int(s.AcquiredConns()), int(s.MaxConns())
}

// Spare keeps probes out of the pool. There, one attempt to reach a frozen host would take the free connection for two minutes.
func (d poolDriver) Spare() (db *sql.DB, release func()) {
	config := d.pool.Config()
	config.MaxConns, config.MinConns, config.MinIdleConns = 1, 0, 0
	config.ConnConfig.ConnectTimeout = cmp.Or(config.ConnConfig.ConnectTimeout, 5*time.Second)
	spare, _ := pgxpool.NewWithConfig(context.Background(), config) // It fails only for a size below one.
	db = stdlib.OpenDBFromPool(spare)
	return db, func() { _ = db.Close(); spare.Close() }
}
