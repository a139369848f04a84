package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/db/locksession"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgconnect"
)

// Times of the ownership. A dead owner's session ends on the server within about keepalive + retryEvery.
const (
	pingEvery   = time.Second      // the owner's look at its session
	pingTimeout = 10 * time.Second // an answer later than that is none
)

// session is the connection that holds the advisory locks.
type session interface {
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
	SendBatch(ctx context.Context, b *pgx.Batch) pgx.BatchResults
	IsClosed() bool
	Close(ctx context.Context) error
}

type heldLock = locksession.Lock[session]

// pooledSession stands for the sessions behind a pooler, where no lock holds: only the table is watched.
type pooledSession struct{ *pgxpool.Pool }

func (pooledSession) IsClosed() bool              { return false }
func (pooledSession) Close(context.Context) error { return nil }

// errAway is why nothing is read for a moment: until the table is ours again, others may have taken it.
var errAway = errors.New("advisory lock lost, reacquiring")

func (s *tableDriver) lockSession(ctx context.Context) *locksession.Session[session] {
	key, dial := s.options.URL+"\x00"+s.options.Relay, s.dialForLocks
	if s.lockless {
		key, dial = fmt.Sprintf("%p", s.db.pool), func(context.Context) (session, error) { return pooledSession{s.db.pool}, nil }
	}
	return locksession.Open(ctx, s.options.Shared, key, locksession.Driver[session]{
		Dial: dial, Broken: session.IsClosed, Every: pingEvery, Timeout: pingTimeout,
		Ask: func(ctx context.Context, conn session, conditions []string) (answers []bool, err error) {
			err = conn.QueryRow(ctx, "SELECT ARRAY["+strings.Join(conditions, ", ")+"]").Scan(&answers)
			return answers, err
		},
		Close: func(conn session) {
			closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), pingTimeout)
			defer cancel()
			_ = conn.Close(closing)
		},
	})
}

// dialForLocks connects so that the server notices within seconds when this relay's machine is gone.
func (s *tableDriver) dialForLocks(ctx context.Context) (session, error) {
	config := s.config.Copy()
	config.StatementCacheCapacity = 16 // the check's text changes with every table that is added
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return nil, pgconnect.Explain(s.options.URL, config, err)
	}
	// A pooler would refuse these as startup parameters.
	set := fmt.Sprintf("SET tcp_keepalives_idle = 3; SET tcp_keepalives_interval = 2; SET tcp_keepalives_count = 3; "+
		"SET tcp_user_timeout = 9000; SET statement_timeout = %d", lockTimeout.Milliseconds())
	if pgconnect.HasIdleSessionTimeout(conn.PgConn()) {
		set += "; SET idle_session_timeout = 0"
	}
	limited, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	if err = s.checkOwnSession(limited, conn); err == nil {
		if _, err = conn.Exec(limited, set); err == nil {
			return conn, nil
		}
		err = pgconnect.Explain(s.options.URL, config, err)
	}
	_ = conn.Close(limited)
	return nil, err
}

// checkOwnSession catches a wrong pool_mode=session before a lock is left on a shared session. A pooler can pass it by chance.
func (s *tableDriver) checkOwnSession(ctx context.Context, conn *pgx.Conn) error {
	if !s.db.pooled {
		return nil
	}
	const query = "SELECT pg_backend_pid()"
	var before, other, after int
	err := cmp.Or(conn.QueryRow(ctx, query, pgx.QueryExecModeExec).Scan(&before), s.query(ctx, query, nil, &other),
		conn.QueryRow(ctx, query, pgx.QueryExecModeExec).Scan(&after))
	if err != nil {
		return fmt.Errorf("check the pooler's mode: %w", err)
	}
	if before == other || before != after {
		return diagnosis.Usage.New("database.url", "has pool_mode=session, but the pooler shares sessions between clients").
			Say("remove that parameter\nor switch the pooler to session mode")
	}
	return nil
}
