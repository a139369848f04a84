package table

import (
	"context"
	"fmt"

	"github.com/postrider/postrider/relay/internal/source/db"
)

// idCounter returns sqlstore.Admin.IDCounter.
func (s *Store) idCounter(query db.Query) func(context.Context) (db.Counter, error) {
	column := s.m.IDColumn()
	if column == "" || s.kind(column) != db.KindInteger || !s.isCounter(column) {
		return nil
	}
	return func(ctx context.Context) (db.Counter, error) {
		c, err := s.sql.Counter(ctx, query, s.Table, column)
		switch {
		case s.db.Denied(err):
			return db.Counter{Grant: fmt.Sprintf("GRANT SELECT ON %s TO %s", s.Table, s.User)}, nil
		case err != nil:
			return c, fmt.Errorf("read the counter of column %q: %w", column, err)
		}
		return c, nil
	}
}
