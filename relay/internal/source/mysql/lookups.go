package mysql

import (
	"context"
	"database/sql"

	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table"
)

// blockers implements table.Plan.Blockers.
func (s *tableDriver) blockers(ctx context.Context) (table.Search, error) {
	ctx, cancel := s.bound(ctx)
	defer cancel()
	_, err := s.hasUntimed(ctx, true)
	l := s.layout()
	return table.Search{From: l.table + l.plan.statusIndex, Filter: l.Lanes.Filter(l.scan.Lane), Order: col(l.cols.ID), ByState: true}, err
}

// queryPrimary implements table.Plan.Lookup. A former primary goes on answering, and a blocking row that it does not
// report would let its key's later events pass.
func (s *tableDriver) queryPrimary(ctx context.Context, query string, args ...any) (rows []backend.Row, err error) {
	err = s.withConn(ctx, func(ctx context.Context, conn *sql.Conn) (err error) {
		if rows, err = backend.Querier(conn, s.bound)(ctx, query, args...); err == nil && !s.options.ReadOnly {
			err = onPrimary(ctx, conn)
		}
		return err
	})
	return rows, err
}

func (s *tableDriver) withConn(ctx context.Context, use func(context.Context, *sql.Conn) error) error {
	ctx, cancel := s.bound(ctx)
	defer cancel()
	conn, err := s.db.Conn(ctx)
	if err == nil {
		err = use(ctx, conn)
		_ = conn.Close()
	}
	if err != nil {
		s.suspect()
	}
	return err
}
