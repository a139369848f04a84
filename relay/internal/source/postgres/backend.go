package postgres

import (
	"context"
	"encoding/hex"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgdialect"
)

func (s *tableDriver) Catalog() backend.Catalog {
	l := s.layout
	out := backend.Catalog{Engine: outbox.Postgres, Table: l.table, User: quote(l.catalog.user), Zone: l.zone, Dialect: pgdialect.For(l.zone, l.catalog.charset), Indexes: l.catalog.indexes}
	for _, c := range l.catalog.columns {
		out.Columns = append(out.Columns, backend.Column{Name: c.name, Type: c.kind, FullType: c.sqlType, Nullable: !c.notNull, MaxChars: c.maxChars(),
			Default: c.fallback, Generated: c.identity != "" || c.fallback != "", CachedSequence: c.cachedSequence(),
			LeavesBlocks: c.identity != "a" && c.sequence != nil && c.sequence.increment > 1})
	}
	out.Warnings = slices.Clone(s.warnings)
	return out
}

func (s *tableDriver) Read(ctx context.Context, query string, each func([][]byte) error) error {
	return s.readAfter(ctx, nil, query, each)
}

// ReadRanges is Read for a query that needs several ranges of an index, which only a bitmap scan can combine.
func (s *tableDriver) ReadRanges(ctx context.Context, query string, each func([][]byte) error) error {
	return s.readAfter(ctx, []stmt{{sql: "SELECT set_config('enable_bitmapscan', 'on', true)"}}, query, each)
}

func (s *tableDriver) readAfter(ctx context.Context, first []stmt, query string, each func([][]byte) error) error {
	err := s.db.once(ctx, append(first, stmt{sql: query, read: func(rows pgx.Rows) (err error) {
		for rows.Next() {
			values, fields := rows.RawValues(), rows.FieldDescriptions()
			for i, v := range values {
				if v != nil && fields[i].DataTypeOID == pgtype.ByteaOID {
					if values[i], err = hex.AppendDecode([]byte{}, v[len(`\x`):]); err != nil {
						return err
					}
				}
			}
			if err := each(values); err != nil {
				return err
			}
		}
		return nil
	}}, stmt{sql: serverQuery, read: s.observeServer}))
	if err != nil {
		s.owner.Suspect()
	}
	return err
}

func (s *tableDriver) observeServer(rows pgx.Rows) error {
	started, err := s.db.readServer(rows)
	if err == nil {
		s.moves.Observe(started)
	}
	return err
}

// CheckMoved is primary.Moves.Check.
func (s *tableDriver) CheckMoved(busy bool) error { return s.moves.Check(busy) }

func (s *tableDriver) Write(ctx context.Context, statements ...string) (n int64, err error) {
	stmts := []stmt{{sql: limitLockWait.sql, done: func(pgconn.CommandTag) { n = 0 }}}
	for _, s := range statements {
		stmts = append(stmts, stmt{sql: s, done: func(tag pgconn.CommandTag) { n += tag.RowsAffected() }})
	}
	if err = s.db.tx(ctx, stmts...); err == nil {
		return n, nil
	}
	if backend.SQLState(err) == codeLockNotAvailable {
		return 0, &event.RejectedError{Err: event.ErrLocked}
	}
	if rejected := s.rejection(ctx, nil, err); rejected != nil {
		return 0, rejected
	}
	s.owner.Suspect()
	return 0, err
}

func (s *tableDriver) TrustsCounts(ctx context.Context) (bool, error) {
	var h hazards
	err := s.markTx(ctx, &h)
	return !h.triggers, err
}

func (*tableDriver) Denied(err error) bool { return backend.SQLState(err) == codePrivilege }

func (s *tableDriver) CheckServer(context.Context) error {
	if s.lockless && s.options.Claim == event.ClaimSingle {
		return poolerRefusal()
	}
	return s.layout.checkServer()
}

func (s *tableDriver) CheckValue(ctx context.Context, column, value string) (reason string, err error) {
	c, _ := s.layout.catalog.column(column)
	err = s.db.withConn(ctx, func(ctx context.Context, conn *pgx.Conn) (err error) {
		if reason, err = s.layout.refusal(ctx, conn, c, value); reason == "" && err == nil {
			_, err = conn.Exec(ctx, "SELECT "+lit(value)+"::"+c.sqlType)
		}
		return err
	})
	var pg *pgconn.PgError
	if errors.As(err, &pg) && (pg.Code[:2] == "22" || pg.Code[:2] == "23") { // invalid data, or a domain's constraint
		return "its type is " + c.sqlType, nil
	}
	return reason, err
}

func (s *tableDriver) CheckUnsent(ctx context.Context, idColumn string, unsent backend.Unsent) ([]string, error) {
	s.layout.cols.ID, s.layout.mapped = idColumn, &unsent
	err := s.db.withConn(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		return s.layout.checkRowSecurity(ctx, conn, s.options.ReadOnly)
	})
	return s.layout.warnings, err
}

func (s *tableDriver) Ready(ctx context.Context, fresh bool) error {
	if s.owner.Away() {
		return s.owner.Explain(errAway)
	}
	if fresh {
		return s.checkVisible(ctx, 0)
	}
	return s.checkVisible(ctx, policyCheckEvery)
}

func (*tableDriver) Literal(text string) string { return lit(text) }

// PolicyFailed is for a statement that has no values of its own, so that only a policy can have read bad data or raised an error.
// The other errors of class 42 may be the statement's fault.
func (s *tableDriver) PolicyFailed(err error) bool {
	var pg *pgconn.PgError
	if !s.layout.catalog.rowSecurity || !errors.As(err, &pg) {
		return false
	}
	const unknownParameter, recursivePolicy = "42704", "42P17"
	return pg.Code == unknownParameter || pg.Code == recursivePolicy || pg.Code[:2] == "22" || pg.Code[:2] == "P0"
}
