package postgres

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgtable"
)

// poolSize is the number of connections for reading, settling, the keeper and operators.
const poolSize = 4

// connections is a pool, and its queue if several outboxes share it.
type connections struct {
	pool  *pgxpool.Pool
	queue *share.Queue
}

// settings are what every session of the store has. Every statement of the hot path goes row by row along an
// index, or from a list of ids to an index; any other plan could only come from wrong statistics.
func settings(o event.StoreOptions) [][2]string {
	return [][2]string{
		{"statement_timeout", strconv.FormatInt(o.StatementTimeout.Milliseconds(), 10)},
		{"enable_seqscan", "off"},
		{"enable_bitmapscan", "off"}, // it would collect the whole backlog and sort it, for each batch
		{"enable_hashjoin", "off"},
		{"enable_mergejoin", "off"},
		{"jit", "off"},
		{"bytea_output", "hex"},
	}
}

// openDB returns a store's access to its pool. A direct session keeps its settings and its prepared statements; behind
// a pooler nothing may outlive a transaction.
func openDB(ctx context.Context, base *pgx.ConnConfig, o event.StoreOptions, pooled bool, charset *pgtable.Charset) (*db, error) {
	d := &db{pooled: pooled, settings: settings(o), charset: charset, patience: o.StatementTimeout + grace}
	config, err := pgxpool.ParseConfig("")
	if err != nil {
		return nil, fmt.Errorf("configure the connection pool: %w", err)
	}
	config.ConnConfig, config.MaxConns, config.PingTimeout = base.Copy(), poolSize, pingTimeout
	var queue *share.Queue
	if set := o.Shared; set != nil {
		config.MaxConns, queue = int32(set.Connections), share.NewQueue(set.Connections)
		config.MaxConnIdleTime, config.HealthCheckPeriod = 30*time.Second, 10*time.Second
		d.settings = append(d.settings, [2]string{"lock_timeout", strconv.FormatInt(share.LockWait.Milliseconds(), 10)})
	}
	if pooled {
		config.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeExec
	} else {
		for _, kv := range d.settings {
			config.ConnConfig.RuntimeParams[kv[0]] = kv[1]
		}
		config.ConnConfig.RuntimeParams["default_transaction_isolation"] = "read committed"
	}
	key := fmt.Sprintf("%q %q %v %v %v", o.URL, o.Relay, pooled, config.ConnConfig.DefaultQueryExecMode, d.settings)
	c, release, err := share.Get(o.Shared, key, func() (connections, func(), error) {
		pool, err := pgxpool.NewWithConfig(ctx, config)
		return connections{pool, queue}, func() { closePool(pool) }, err
	})
	if err != nil {
		return nil, fmt.Errorf("create the connection pool: %w", err)
	}
	if d.pool, d.close = c.pool, release; c.queue != nil {
		d.quota = c.queue.Quota()
	}
	return d, nil
}

// closePool does not wait for sessions on a silent server.
func closePool(pool *pgxpool.Pool) {
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		pool.Close()
	}()
	select {
	case <-closed:
	case <-time.After(time.Second):
	}
}

// enter waits for the store's turn in a shared pool.
func (d *db) enter(ctx context.Context) (leave func(), err error) {
	if d.quota != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, d.patience)
		defer cancel()
	}
	return d.quota.Enter(ctx)
}

// withConn runs f on one connection, within the time of one statement.
func (d *db) withConn(ctx context.Context, f func(context.Context, *pgx.Conn) error) error {
	leave, err := d.enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	ctx, cancel := context.WithTimeout(ctx, d.patience)
	defer cancel()
	return d.pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error { return f(ctx, conn.Conn()) })
}
