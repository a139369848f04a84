package sqlite

import (
	"context"
	"database/sql"
	"slices"
	"strconv"
	"strings"

	"github.com/postrider/postrider/outbox"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/sqlite/sqlitedialect"
)

func (s *tableDriver) Catalog() backend.Catalog {
	l := s.layout()
	out := backend.Catalog{Engine: outbox.SQLite, Dialect: sqlitedialect.SQL, Table: l.table, Notices: s.notices, RowIDs: l.catalog.rowIDs, Columns: slices.Clone(l.catalog.columns)}
	for _, c := range out.Columns {
		if c.Generated { // SQLite lists no index for rowid.
			out.Indexes = append(out.Indexes, backend.Index{Columns: []string{c.Name}, Unique: true})
		}
	}
	out.Indexes = append(out.Indexes, l.catalog.indexes...)
	return out
}

func (s *tableDriver) Read(ctx context.Context, query string, each func([][]byte) error) error {
	ctx, cancel := s.bound(ctx)
	defer cancel()
	return backend.ReadRows(ctx, s.read, query, each)
}

func (s *tableDriver) Write(ctx context.Context, statements ...string) (n int64, err error) {
	err = s.markTx(ctx, func(ctx context.Context, tx *sql.Tx, _ bool) (err error) {
		n, err = backend.ExecAll(ctx, tx, statements)
		return err
	})
	return n, err
}

func (s *tableDriver) TrustsCounts(ctx context.Context) (trusts bool, err error) {
	err = s.read.QueryRowContext(ctx, "SELECT NOT EXISTS (SELECT 1 FROM sqlite_schema WHERE type = 'trigger')").Scan(&trusts)
	return trusts, err
}

func (s *tableDriver) CheckValue(ctx context.Context, column, value string) (string, error) {
	if _, err := strconv.Atoi(value); err == nil { // whether it is compared as text depends on the column
		return "", nil
	}
	for _, check := range checkClauses(s.layout().catalog.create) {
		var refused bool // the query fails if the clause refers to other columns
		if s.read.QueryRowContext(ctx, "SELECT NOT ("+check+") FROM (SELECT ? AS "+col(column)+")", value).Scan(&refused) == nil && refused {
			return "it has CHECK (" + strings.TrimSpace(check) + ")", nil
		}
	}
	return "", nil
}

func (*tableDriver) Denied(error) bool                 { return false }
func (*tableDriver) CheckServer(context.Context) error { return nil }
func (*tableDriver) Ready(context.Context, bool) error { return nil }

func (*tableDriver) Literal(text string) string { return sqlitedialect.SQL.Literal(text) }

// AwaitStandby implements db.Backend. A file has no standby.
func (*tableDriver) AwaitStandby(context.Context) error { return nil }

// StandbyWait implements db.Backend.
func (*tableDriver) StandbyWait() func(context.Context) error { return nil }
