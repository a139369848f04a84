package postgres

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgscan"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// scheduledQueries implement pgscan.ScheduledQuery. In their records, wait is the due time since 1970.
func (l *layout) scheduledQueries(s *statements, id string, mine func(param int) string) {
	if l.is.Scheduled == "FALSE" {
		return
	}
	at := l.col(l.cols.NextRetryAt, "timestamptz")
	scan := fmt.Sprintf("%s FROM %s t WHERE %s AND %s <= %s AND NOT %s AND NOT %s AND %s = $6::bool%s ORDER BY %[4]s, %[10]s LIMIT $1::int8",
		l.scanOf("", "", "FALSE"), l.table, l.is.Scheduled, at, l.now(l.cols.NextRetryAt),
		among(l.key(), "$3::text[]"), among(id, "$4::int8[]"), among(l.key(), "$5::text[]"), mine(7), id)
	s.scheduled = l.limitedWith("(extract(epoch FROM r.next) * 1000000)::int8", scan, "next, id", 1, 2)
	s.nextScheduled = fmt.Sprintf("SELECT (least(extract(epoch FROM %s), 1e11) * 1000000)::int8 FROM %s t WHERE %s%s ORDER BY %s LIMIT 1",
		l.instant(l.cols.NextRetryAt), l.table, l.is.Scheduled, mine(1), at)
	delayed := l.instant(l.cols.NextRetryAt) + " > " + l.instant(l.cols.CreatedAt) + " + interval '1 second'"
	if l.is.Ahead != "FALSE" { // In such a table, the cursor also passes rows that are due long before their created_at.
		delayed = "(" + delayed + " OR " + l.is.Short + ")"
	}
	s.early = fmt.Sprintf(`SELECT %[1]s::int8 FROM %[2]s t WHERE %[3]s AND %[4]s > %[5]s AND %[4]s <= %[6]s AND %[1]s <= $1::int8
		AND %[7]s AND NOT %[8]s AND NOT %[9]s AND ($6::bool OR NOT %[11]s)%[10]s ORDER BY %[1]s + 0 LIMIT $4::int8`,
		id, l.table, l.is.Pending, at, l.local(l.cols.NextRetryAt, "$5::timestamptz"), l.now(l.cols.NextRetryAt),
		delayed, among(id, "$2::int8[]"), among(l.key(), "$3::text[]"), mine(7), l.is.Scheduled)
}

// hasTimeIndex reports whether an index keeps the rows that are due apart from those that wait.
func (l *layout) hasTimeIndex() bool {
	return l.hasStatusTimeIndex() || l.hasIndexOn(l.cols.NextRetryAt)
}

func (l *layout) hasStatusTimeIndex() bool { return l.hasIndexOn(l.cols.Status, l.cols.NextRetryAt) }

// hasIndexOn reports whether an index begins with the columns.
func (l *layout) hasIndexOn(columns ...string) bool {
	return slices.ContainsFunc(l.catalog.indexes, func(x backend.Index) bool {
		return len(x.Columns) >= len(columns) && slices.Equal(x.Columns[:len(columns)], columns)
	})
}

// dueSource implements sqlstore.Indexes.DueSource. It splits itsTime into ranges of the index on the status and the
// time, because PostgreSQL uses no index for OR without bitmap scans.
func (l *layout) dueSource(limit int) string {
	at := l.col(l.cols.NextRetryAt, "timestamptz")
	var ranges []string
	add := func(due string, limit int) {
		ranges = append(ranges, fmt.Sprintf("(SELECT %s FROM %s t WHERE %s AND %s%s ORDER BY %[4]s LIMIT %[6]d)",
			l.mappedColumns(), l.table, l.is.Pending, at, due, limit))
	}
	for _, due := range []string{" IS NULL", " <= " + l.now(l.cols.NextRetryAt), " = 'infinity'"} {
		add(due, limit)
	}
	if l.is.Ahead != "FALSE" { // These lie among the scheduled rows, so only the nearest are read.
		add(" > "+l.now(l.cols.NextRetryAt)+" AND "+at+" < 'infinity'", limit/sqlstore.WindowFactor)
	}
	return "(" + strings.Join(ranges, " UNION ALL ") + ") t"
}

func (r *reader) askScheduled(q pgscan.Request, weighed int64, a *pgscan.Response) []stmt {
	sql, ask := r.texts(q), q.Scheduled
	page := func(replaying bool, into *pgscan.ScheduledRows) stmt {
		args := []any{ask.Limit, weighed, ask.Blocked, ask.Busy, ask.Replaying, replaying}
		return stmt{sql: sql.scheduled, args: inLanes(q, args), read: func(rows pgx.Rows) (err error) {
			d := r.decoder(q)
			d.scheduled = true
			into.Rows, _, err = d.records(rows)
			into.Full = len(into.Rows) == ask.Limit
			return err
		}}
	}
	stmts := []stmt{page(false, &a.Scheduled), {sql: sql.nextScheduled, args: inLanes(q, nil), read: func(rows pgx.Rows) error {
		var micros int64
		_, err := pgx.ForEachRow(rows, []any{&micros}, func() error {
			a.NextScheduled = time.UnixMicro(micros)
			return nil
		})
		return err
	}}}
	if len(ask.Replaying) > 0 {
		stmts = append(stmts, page(true, &a.ScheduledReplay))
	}
	return stmts
}
