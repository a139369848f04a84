// Package pgwal reads an outbox table's inserts from PostgreSQL's write-ahead log, through the pgoutput plugin.
package pgwal

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/postgres"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgtable"
)

const queryTimeout = 30 * time.Second

const (
	codeUniqueViolation = "23505"
	codePrivilege       = "42501"
	codeUndefinedObject = "42704"
	codeDuplicateObject = "42710"
	codeTooManyConns    = "53300"
	codeLimitExceeded   = "53400"
	codePrerequisite    = "55000"
	codeInUse           = "55006"
	codeUndefinedFile   = "58P01"
)

type walLog struct {
	options cdc.Options
	access  *pgtable.Access
	pool    *pgxpool.Pool
	name    string // of the publication and the durable slot; needs no quoting

	histories sync.Map // by timeline

	poolerTried sync.Once
	poolerErr   error
}

// Open connects and changes nothing. Settings and privileges are checked by the methods that need them, so that
// Lag and Drop also work where streaming does not.
func Open(ctx context.Context, o cdc.Options) (cdc.Log, error) {
	access, err := postgres.LogAccess(ctx, o.URL)
	if err != nil {
		return nil, err
	}
	config, err := pgxpool.ParseConfig("")
	if err != nil {
		return nil, fmt.Errorf("configure the connection pool: %w", err)
	}
	config.ConnConfig, config.MaxConns, config.PingTimeout = access.Config.Copy(), 2, 3*time.Second
	if access.Pooled {
		config.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeExec
	}
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return nil, fmt.Errorf("create the connection pool: %w", err)
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	l := &walLog{options: o, access: access, pool: pool}
	var database string
	if err := l.query(ctx, "SELECT current_database()", nil, &database); err != nil {
		pool.Close()
		return nil, err
	}
	l.name = objectName(database, cmp.Or(o.Name, "outbox"))
	if o.Started {
		if err := l.followSlot(ctx); err != nil && db.SQLState(err) != codePrivilege {
			pool.Close()
			return nil, fmt.Errorf("look up the replication slot: %w", err)
		}
	}
	return l, nil
}

// Close does not wait for the pool, which takes 15 s to give up a connection to a silent server.
func (l *walLog) Close() error {
	go l.pool.Close()
	return nil
}

var notInSlotName = regexp.MustCompile(`[^a-z0-9]+`)

// objectName must never change: it finds existing slots. Slot names are shared by all databases of a server.
func objectName(database, outbox string) string {
	readable := notInSlotName.ReplaceAllString(strings.ToLower(outbox), "_")
	sum := sha256.Sum256([]byte(database + "\x00" + outbox))
	return fmt.Sprintf("postrider_%.28s_%x", readable, sum[:4])
}

func (l *walLog) withConn(ctx context.Context, use func(context.Context, *pgx.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	conn, err := l.pool.Acquire(ctx)
	if err != nil {
		return l.access.Explain(ctx, err)
	}
	defer conn.Release()
	return use(ctx, conn.Conn())
}

func (l *walLog) query(ctx context.Context, sql string, args []any, into ...any) error {
	return l.withConn(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, sql, args...).Scan(into...)
	})
}

func (l *walLog) exec(ctx context.Context, sql string, args ...any) error {
	return l.withConn(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, sql, args...)
		return err
	})
}

func quote(name string) string { return pgx.Identifier{name}.Sanitize() }
