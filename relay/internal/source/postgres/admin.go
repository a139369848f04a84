package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/postrider/postrider/relay/internal/event"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgdialect"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// counts implements table.Plan.Counts. They are exact only if the window is known to start low enough; see lowEnd.
func (s *tableDriver) counts(ctx context.Context, a *sqlstore.Admin, bound int) (event.Counts, error) {
	sure := true
	a.Window = s.window(&sure)
	counts, err := a.Counts(ctx, bound)
	counts.New.Exact = counts.New.Exact && sure
	counts.Scheduled.Exact = counts.Scheduled.Exact && (sure || s.layout.own)
	return counts, err
}

// SQL implements table.Driver.
func (s *tableDriver) SQL() *sqlstore.Admin {
	return &sqlstore.Admin{
		Engine: "postgres", Dialect: sqlstore.Dialect{Param: pgdialect.SQL.Param},
		Query: func(ctx context.Context, query string, args ...any) (out []backend.Row, err error) {
			err = s.db.tx(ctx, stmt{sql: query, args: args, read: func(rows pgx.Rows) (err error) {
				out, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (backend.Row, error) {
					return backend.ScanRow(len(row.FieldDescriptions()), row.Scan)
				})
				return err
			}})
			return out, err
		},
		Exec: func(ctx context.Context, query string, args ...any) (n int64, err error) {
			err = s.db.tx(ctx, stmt{sql: query, args: args, done: func(tag pgconn.CommandTag) { n = tag.RowsAffected() }})
			return n, err
		},
		SQLState: func(err error) string {
			if pg, ok := errors.AsType[*pgconn.PgError](err); ok {
				return pg.Code
			}
			return ""
		},
	}
}

// describe implements table.Plan.Describe.
func (s *tableDriver) describe(a *sqlstore.Admin) {
	l := s.layout
	a.Dialect, a.Decode, a.Encode, a.Instant, a.ReusesIDs = l.dialect(), l.rawEvent, l.hexFilter, l.instant, l.catalog.sequence == nil
	a.RareSource, a.KeyTerm, a.Window = a.Table, a.Key, s.window(nil)
	a.Version = s.version
	a.IndexTerms = func(expr string) []string { return []string{"(" + strings.ReplaceAll(expr, `t."`, `"`) + ")", a.ID} }
	if l.is.Scheduled != "FALSE" && !l.hasTimeIndex() {
		a.ScheduleIndex = l.createIndex("INDEX", l.cols.Status, l.cols.NextRetryAt, l.cols.ID)
	}
	if l.hasStatusTimeIndex() && !l.is.FailedIsNew { // Otherwise new rows that are not due may block their keys.
		a.DueSource = l.dueSource
	}
	if l.own || l.statusIndex {
		a.RareOrder = a.Row + " + 0" // keeps the planner from walking the primary key
	}
	if l.statusIndex {
		a.NewSource, a.StatusSource = a.Table, a.Table
	} else if l.own {
		a.Partial, a.Star = quote(l.cols.NextRetryAt)+" IS NOT NULL", l.mappedColumns()
	}
}

// window returns a sqlstore.Indexes.Window that looks for its start once.
func (s *tableDriver) window(sure *bool) func(context.Context, int) string {
	var once sync.Once
	var low int64
	return func(ctx context.Context, rows int) string {
		once.Do(func() { low = s.windowStart(ctx, sure) })
		l := s.layout
		return fmt.Sprintf("(SELECT %s FROM %s t WHERE %s >= %d ORDER BY %[3]s LIMIT %[5]d) t", l.mappedColumns(), l.table, l.col(l.cols.ID, "int8"), low, rows)
	}
}

func (l *layout) dialect() sqlstore.Dialect {
	micros := func(instant string) string { return "(extract(epoch FROM " + instant + ") * 1000000)::int8" }
	d := sqlstore.Dialect{
		Table: l.table + " t", Row: l.col(l.cols.ID, "int8"), ID: quote(l.cols.ID), Key: l.key(), Payload: l.payload(),
		Now: micros("statement_timestamp()"), Is: l.is, Tag: cmp.Or(l.tag(), "NULL"),
		Contains: "strpos", Text: l.text, Clock: l.clock,
		RowIDs: func(ids []string, bind func(any) string) string {
			return l.col(l.cols.ID, "int8") + " = ANY (" + bind(ids) + "::text[]::int8[])"
		},
		Micros: func(column string) string {
			return fmt.Sprintf("CASE WHEN isfinite(%s) THEN %s END", quote(column), micros("least("+l.instant(column)+", '9999-12-31')"))
		},
		Compare: func(column, operator string, micros int64) string {
			return quote(column) + " " + operator + " " + l.local(column, "TIMESTAMPTZ "+lit(time.UnixMicro(micros).UTC().Format(time.RFC3339Nano)))
		},
		EventID: l.eventID(), EventIDs: l.hasEventID,
		PrependError: func(note string) string {
			return fmt.Sprintf("left(concat_ws(': ', %s, nullif(%s, '')), %d)", lit(clip(note, maxLastError/2)), l.text(l.cols.LastError), l.lastError)
		},
	}
	if l.own {
		d.Never = "'infinity'"
	}
	return d
}
