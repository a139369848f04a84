package sqlite

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table"
)

// now is SQLite's clock in milliseconds since 1970; it does not move within a statement.
var now = millis("'now'")

// indexed restricts a condition on failed, dead or claimed rows to what the own table's retry index holds.
func (l *layout) indexed(condition string) string {
	if l.own {
		return condition + " AND " + col(l.cols.NextRetryAt) + " IS NOT NULL"
	}
	return condition
}

// alive is indexed for a condition that no dead row meets. It keeps the scan of that index away from them.
func (l *layout) alive(condition string) string {
	if l.own {
		return l.indexed(condition) + " AND " + col(l.cols.NextRetryAt) + " < " + lit(never)
	}
	return condition
}

// due says that a row's time has come: it has none, or it has passed, or it cannot be read.
func (l *layout) due() string {
	if l.cols.NextRetryAt == "" {
		return "TRUE"
	}
	next := col(l.cols.NextRetryAt)
	due := fmt.Sprintf("coalesce(%s, 0) <= %s", columnMillis(next), now)
	if l.own { // the relay's own format compares as text, which is cheaper than parsing it
		return fmt.Sprintf("iif(%[1]s GLOB '????-??-??T??:??:??.???Z', %[1]s <= %s, %s)", next, clock{}.at("'now'", ""), due)
	}
	return due
}

// timed says that failed rows have the status of new ones, and a time that new rows do not have.
func (l *layout) timed() bool { return l.NullableRetryTime && l.is.FailedIsNew }

// freshWhere are the rows that were never tried or were handed back, and, where failed rows cannot be
// told from those, failed ones that are due.
func (l *layout) freshWhere() string {
	switch next := col(l.cols.NextRetryAt); {
	case l.cols.NextRetryAt == "":
		return l.is.Pending
	case l.timed():
		return l.is.Pending + " AND " + next + " IS NULL"
	default:
		return l.is.Pending + " AND (" + next + " IS NULL OR " + l.is.InLine() + ")"
	}
}

// backlog is freshWhere with the rows that will meet it when their time comes.
func (l *layout) backlog() string {
	if l.timed() {
		return l.freshWhere()
	}
	return l.is.Pending
}

// retryWhere are the rows whose next attempt is due, "" when freshWhere has them all.
func (l *layout) retryWhere() string {
	switch {
	case l.timed():
		return l.is.Pending + " AND " + l.is.Retried + " AND " + l.is.InLine()
	case l.is.FailedIsNew:
		return ""
	}
	return l.alive(l.is.Failed) + " AND " + l.is.Due
}

// claimExpired allows for a column of whole seconds, which may say up to a second less than the time of the claim. A
// claim without a readable time, or more than the timeout in the future, counts as expired: it might never expire otherwise.
func (l *layout) claimExpired() string {
	timeout := l.Options.ClaimTimeout.Milliseconds()
	if l.clocks[l.ClaimColumn()].kind == clockSeconds {
		timeout += 999
	}
	return fmt.Sprintf("abs(coalesce(%s, 0) - %s) >= %d", columnMillis(col(l.ClaimColumn())), now, timeout)
}

// blockers implements table.Plan.Blockers.
func (s *tableDriver) blockers(ctx context.Context) (table.Search, error) {
	ctx, cancel := s.bound(ctx)
	defer cancel()
	_, err := s.reindex(ctx, true)
	l := s.layout()
	return table.Search{From: l.rest, Filter: l.indexed("") + l.Lanes.Filter(l.scan.Lane), Order: "rowid", ByState: true}, err
}

// chooseScans looks for an index that gives new rows in order without a sort and without walking over
// sent ones, and for one that finds failed and dead rows, and ties the scans to them: without
// statistics SQLite might prefer others.
func (l *layout) chooseScans(ctx context.Context, db *sql.DB) (found diagnosis.List, err error) {
	l.fresh, l.rest = l.table, l.table
	for _, ix := range l.catalog.indexes {
		from := l.table + " INDEXED BY " + col(ix.Name)
		if l.fresh == l.table {
			p, err := l.explain(ctx, db, from, l.freshWhere()+" ORDER BY rowid")
			if err != nil {
				return nil, err
			}
			if (p.search || p.serves && ix.Partial) && !p.sorts {
				l.fresh = from
				found.Note(fmt.Sprintf("new rows are read in order by index %q", ix.Name))
			}
		}
		if l.rest == l.table && l.cols.Status != "" {
			p, err := l.explain(ctx, db, from, l.indexed(l.is.Dead))
			if err != nil {
				return nil, err
			}
			if p.search || p.serves && ix.Partial {
				l.rest = from
			}
		}
	}
	if l.fresh == l.table && l.cols.Status != "" {
		found.Add(&diagnosis.Diagnosis{ID: diagnosis.TableIndex, Severity: diagnosis.Slow, Reason: "no index returns new rows in order, so each read scans extra rows",
			Fix: diagnosis.Say(backend.BlocksWriters).SQL(fmt.Sprintf("CREATE INDEX %s ON %s (%s) WHERE %s", col(l.catalog.name+"_postrider_new"), l.table, col(l.cols.Status), l.is.Pending))})
	}
	return found, l.findScheduleIndex(ctx, db)
}

// planned is what the planner says about a query.
type planned struct{ serves, search, sorts bool }

// explain asks the planner. An index that is forced and cannot serve the query is an error to SQLite.
func (l *layout) explain(ctx context.Context, db *sql.DB, from, where string) (p planned, err error) {
	details, err := backend.Select(ctx, db, func(detail *string) []any { return []any{new(int), new(int), new(int), detail} },
		fmt.Sprintf("EXPLAIN QUERY PLAN SELECT rowid FROM %s WHERE %s", from, where))
	p.serves = err == nil
	for _, detail := range details {
		p.search = p.search || strings.HasPrefix(detail, "SEARCH")
		p.sorts = p.sorts || strings.Contains(detail, "TEMP B-TREE")
	}
	return p, ctx.Err()
}
