package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db/position"
	"github.com/postrider/postrider/relay/internal/source/table/scan"
)

// Fetch implements table.Scanner. With ClaimRows it locks, claims and commits in one short transaction.
func (s *tableDriver) Fetch(ctx context.Context, f event.Fetch) (got event.Fetched, err error) {
	if s.owner.Away() {
		return got, fmt.Errorf("read events: %w", s.owner.Explain(errAway))
	}
	ctx, cancel := s.bound(ctx)
	defer cancel()
	l := s.layout()
	f, _ = l.Claims.Begin(f)
	t := l.scan
	t.CheckServer = func(id int64) error { return cmp.Or(s.observeServer(id), s.CheckMoved(len(f.Busy) > 0)) }
	untimed, err := s.hasUntimed(ctx, false)
	if untimed {
		t.Retries = append(slices.Clip(t.Retries), scan.Source{From: l.table + l.plan.statusIndex, Where: l.plan.untimed})
	}
	if err == nil && l.claim == event.ClaimRows {
		err = s.inTx(ctx, func(tx *sql.Tx) (err error) {
			got, err = s.claimRows(ctx, tx, &t, f)
			return err
		})
	} else if err == nil {
		got, err = s.Scanner.Fetch(ctx, s.db, &t, f)
	}
	if number(err) == errNoIndex { // The index was dropped, perhaps for a better one.
		got, err = event.Fetched{More: true}, s.replan(ctx)
	}
	if err != nil {
		s.suspect()
		return event.Fetched{}, fmt.Errorf("read events: %w", err)
	}
	return l.Claims.End(got), nil
}

// describeScan must follow choosePlan.
func (l *layout) describeScan() {
	p, id := &l.plan, col(l.cols.ID)
	l.scan = scan.Table{
		Layout: l.Layout, IDs: l.ids, ByID: l.force(l.uniqueIndex()), Columns: l.eventColumns(),
		Table:    position.Table{Name: l.table, ID: id, EventID: "COALESCE(" + l.tag(col) + ", " + l.eventID() + ")", Pending: p.line},
		Key:      l.key,
		KeyToken: fmt.Sprintf("IF(LENGTH(%[1]s) > %[2]d, UNHEX(SHA2(%[1]s, 224)), %[1]s)", l.key, scan.MaxToken),
		Lane:     laneOf(fmt.Sprintf("COALESCE(%s, CAST(CAST(%s AS CHAR) AS BINARY))", l.key, id), l.Options.Lanes),
		New:      scan.Source{From: l.table + p.freshIndex, Where: p.fresh, InOrder: !p.sorted},
		Backlog:  p.line, Retried: l.is.Retried, Settled: l.is.Settled(),
		Scheduled: l.is.Scheduled, DueTime: col(l.cols.NextRetryAt),
		Timed:    scan.Source{From: l.table + p.retryIndex, Where: l.is.Pending + " AND " + col(l.cols.NextRetryAt) + " <= NOW(6)", InOrder: p.retriesByTime},
		Blockers: l.is.BlockingStates, BlockersFrom: l.table + p.statusIndex,
		LateCommits: true, Member: "(%s)", Join: "STRAIGHT_JOIN", ParseTime: parseInstant,
	}
	for _, b := range l.is.BlockingStates {
		if b.State == event.StateDead { // Telling discarded rows apart would take a lookup for each.
			b.Condition = col(l.cols.Status) + " = " + l.is.Values.Dead
		}
		l.scan.BlockerDigests = append(l.scan.BlockerDigests,
			fmt.Sprintf("SELECT CONCAT_WS(' ', COUNT(*), SUM(CRC32(%s))) FROM %s WHERE %s", id, l.scan.BlockersFrom, b.Condition))
	}
	if p.noTimeIndex != "" {
		l.scan.Untimed = scan.Source{From: l.table + p.noTimeIndex, Where: l.is.Pending + " AND " + col(l.cols.NextRetryAt) + " IS NULL", InOrder: true}
	}
	if l.is.Ahead != "FALSE" && p.retriesByTime {
		next := col(l.cols.NextRetryAt)
		l.scan.Ahead = scan.Source{From: l.table + p.retryIndex, Where: next + " > NOW(6) AND " + l.is.Ahead}
		soon := max(10*time.Second, l.Rule.LongestShort())
		l.scan.NewHasAhead, l.scan.DueSoon = !p.freshByTime, fmt.Sprintf("%s <= NOW(6) + INTERVAL %.0f SECOND", next, soon.Seconds())
	}
	l.Lookahead.ByTime = l.is.Ahead != "FALSE" && p.freshByTime
	if l.is.HasClaims {
		l.scan.Abandoned = scan.Source{From: l.table + p.statusIndex, Where: l.is.Abandoned}
	}
	if p.retry != "" {
		l.scan.Retries = []scan.Source{{From: l.table + p.retryIndex, Where: p.retry}}
	}
}

// laneOf is event.LaneOf of bytes in SQL.
func laneOf(bytes string, n int32) string {
	return fmt.Sprintf("CAST(CONV(LEFT(SHA2(%s, 256), 8), 16, 10) AS UNSIGNED) %% %d", bytes, n)
}

// eventColumns is scan.Table.Columns.
func (l *layout) eventColumns() string {
	created, due, stamp := "NULL", "NULL", "NULL"
	if l.cols.NextRetryAt != "" {
		due = instant(l.cols.NextRetryAt)
	}
	if l.cols.CreatedAt != "" {
		created = instant(l.cols.CreatedAt)
	}
	if l.claim == event.ClaimRows {
		stamp = "CAST(" + l.now(l.ClaimColumn()) + " AS CHAR)"
	}
	return strings.Join([]string{
		col(l.cols.ID), l.eventID(), col(l.cols.AggregateType), l.textOf(l.cols.AggregateID), col(l.cols.EventType), col(l.cols.Topic), l.key,
		col(l.cols.Payload), col(l.cols.Headers), l.is.Name, l.attempts(col), created, due, "UNIX_TIMESTAMP(NOW(6))", stamp, primaryID, l.tag(col),
		scan.Timing(&l.is),
	}, ", ")
}

// instant reads a time column as seconds since 1970, with a fraction. A column without a zone is in the session's.
func instant(name string) string { return "UNIX_TIMESTAMP(" + col(name) + ")" }

// parseInstant keeps every digit, which a float would not. UNIX_TIMESTAMP returns 0 for a time out of its range.
func parseInstant(text string) (time.Time, error) {
	whole, fraction, _ := strings.Cut(text, ".")
	seconds, err := strconv.ParseInt(whole, 10, 64)
	var nanos int64
	if err == nil {
		nanos, err = strconv.ParseInt((fraction + "000000000")[:9], 10, 64)
	}
	if err != nil {
		return time.Time{}, fmt.Errorf("parse time %q: %w", text, err)
	}
	if seconds == 0 && nanos == 0 {
		return time.Time{}, nil
	}
	return time.Unix(seconds, nanos).UTC(), nil
}
