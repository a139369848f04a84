package postgres

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// conditions gives package state PostgreSQL's SQL. Status values are typed, so that they match an enum's index.
func (l *layout) conditions() state.Conditions {
	status, _ := l.catalog.column(l.cols.Status)
	return l.Conditions(state.SQL{
		Attempts: l.attempts(), Due: l.itsTime(), ClaimExpired: l.claimExpired(), Time: l.instant, Now: "statement_timestamp()",
		Column: func(name string) string { return l.col(name, "text") },
		Value:  func(text string) string { return lit(text) + "::" + status.sqlType },
		Plus: func(at string, d time.Duration) string {
			return fmt.Sprintf("%s + interval '%d ms'", at, d.Milliseconds())
		},
		HasFraction: func(at string) string { return at + " <> date_trunc('second', " + at + ")" },
	})
}

// claimExpired also holds for a claim without a time, or more than the timeout in the future, which might never expire
// otherwise. The second upper bound covers the end of daylight saving time.
func (l *layout) claimExpired() string {
	c, timeout := l.ClaimColumn(), "interval '"+l.timeout+"'"
	return fmt.Sprintf("(%[1]s > %[2]s AND %[1]s <= greatest(%[3]s + %[4]s, %[2]s + 2 * %[4]s)) IS NOT TRUE",
		l.col(c, "timestamptz"), l.local(c, "(statement_timestamp() - "+timeout+")"), l.now(c), timeout)
}

// blockers implements table.Plan.Blockers. "+ 0" keeps the planner from walking the primary key.
func (s *tableDriver) blockers(context.Context) (table.Search, error) {
	l := s.layout
	filter := " AND " + l.indexed("TRUE") + l.Lanes.Filter(l.laneOf())
	return table.Search{From: l.table + " t", Filter: filter, Order: l.col(l.cols.ID, "int8") + " + 0"}, nil
}

// indexed restricts a condition on blocking rows to what an index finds: the own table's retry index, or one on the status.
func (l *layout) indexed(condition string) string {
	if l.own {
		return l.col(l.cols.NextRetryAt, "timestamptz") + " IS NOT NULL AND " + condition
	}
	var states []event.State
	for _, b := range l.is.BlockingStates {
		states = append(states, b.State)
	}
	return l.inStates(condition, states...)
}

// inStates adds the list of statuses that a condition implies. Without bitmap scans, PostgreSQL uses an index for such a
// list, but reads the whole table for an OR.
func (l *layout) inStates(condition string, states ...event.State) string {
	if len(states) < 2 {
		return condition
	}
	var values []string
	for _, s := range states {
		values = append(values, state.Word(l.is.Values, s))
	}
	return fmt.Sprintf("%s IN (%s) AND %s", l.status(), strings.Join(values, ", "), condition)
}

// unindexed is the condition for blocking rows of the own table that its retry index would find late or never, because
// other software wrote them. The cursor has to track these.
func (l *layout) unindexed() string {
	if !l.own || l.cols.Status == "" {
		return "FALSE"
	}
	return fmt.Sprintf("(%[1]s IS NULL AND %[2]s OR %[3]s AND %[1]s > %[4]s + interval '%[5]s' + interval '1 second')",
		l.col(l.cols.NextRetryAt, "timestamptz"), l.is.Blocking, l.is.Claimed, l.col(l.ClaimColumn(), "timestamptz"), l.timeout)
}

// pending is the condition for rows that a second read below the cursor must see: those that are unsent or block.
func (l *layout) pending() string {
	if l.cols.Status == "" {
		return "TRUE"
	}
	return "(" + l.is.Pending + " OR " + l.is.Blocking + ")"
}
