package mysql

import (
	"context"

	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// standardStates refines the server's SQLSTATEs, which do not tell a missing privilege from a syntax error.
var standardStates = map[uint16]string{1142: "42501", 1217: "23503", 1451: "23503"}

// SQL implements table.Driver.
func (s *tableDriver) SQL() *sqlstore.Admin {
	a := &sqlstore.Admin{Engine: "mysql", User: s.server.user, Query: backend.Querier(s.db, s.bound)}
	// With autocommit, a frozen process cannot keep row locks.
	a.Exec = func(ctx context.Context, query string, args ...any) (n int64, err error) {
		ctx, cancel := s.bound(ctx)
		defer cancel()
		err = again(ctx, func() error {
			n, err = backend.Matched(s.db.ExecContext(ctx, query, args...))
			return err
		})
		return n, err
	}
	a.SQLState = func(err error) string { return standardStates[number(err)] }
	return a
}

// TableBytes returns InnoDB's estimate of the size of the table with its indexes.
func (s *tableDriver) TableBytes(ctx context.Context) (n int64, err error) {
	ctx, cancel := s.bound(ctx)
	defer cancel()
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return 0, err
	}
	defer func() { _ = conn.Close() }()
	// MySQL caches sizes for a day. MariaDB does not, and skips this comment.
	if _, err := conn.ExecContext(ctx, "/*!80003 SET SESSION information_schema_stats_expiry = 0 */"); err != nil {
		return 0, err
	}
	c := &s.layout().catalog
	err = conn.QueryRowContext(ctx, "SELECT COALESCE(data_length + index_length, 0) FROM information_schema.tables WHERE table_schema = ? AND table_name = ?",
		c.schema, c.name).Scan(&n)
	return n, err
}

// LockRetention takes the table's retention lock, or returns nil if it is held.
func (s *tableDriver) LockRetention(ctx context.Context) (*backend.Lock, error) {
	if s.rowImageDenied != nil { // The deletions would be logged with their payloads.
		return nil, s.rowImageDenied
	}
	session, err := s.lockSession(ctx)
	if err != nil {
		return nil, err
	}
	var got bool
	if err := session.conn.QueryRowContext(ctx, "SELECT GET_LOCK(?, 0)", s.tableLock().base+"-retention").Scan(&got); err != nil || !got {
		session.close()
		return nil, err
	}
	return &backend.Lock{Ping: session.conn.PingContext, Release: session.close}, nil
}
