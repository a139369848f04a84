package sqlite

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db/position"
	"github.com/postrider/postrider/relay/internal/source/table/scan"
)

// Fetch implements table.Scanner.
func (s *tableDriver) Fetch(ctx context.Context, f event.Fetch) (got event.Fetched, err error) {
	ctx, cancel := s.bound(ctx)
	defer cancel()
	l := s.layout()
	if f, _ = l.Claims.Begin(f); l.claim == event.ClaimRows {
		got, err = s.claimRows(ctx, f)
	} else {
		got, err = s.readRows(ctx, f)
	}
	if err != nil && strings.Contains(err.Error(), "no such index") { // It was dropped, perhaps for a better one.
		got, err = event.Fetched{More: true}, s.replan(ctx)
	}
	if err != nil {
		return event.Fetched{}, fmt.Errorf("read events: %w", err)
	}
	return l.Claims.End(got), nil
}

func (s *tableDriver) readRows(ctx context.Context, f event.Fetch) (event.Fetched, error) {
	got, err := s.Scanner.Fetch(ctx, &s.scanDB, &s.layout().scan, f)
	if err != nil {
		return got, err
	}
	// A row that was missing from its index may be older than a row of its key in this result.
	if changed, err := s.reindex(ctx, false); changed || err != nil {
		_ = s.Rescan(ctx)
		return event.Fetched{More: true}, err
	}
	return got, nil
}

// describeScan must follow chooseScans.
func (l *layout) describeScan() {
	l.scan = scan.Table{
		Layout: l.Layout, Columns: l.eventColumns(),
		Table:    position.Table{Name: l.table, ID: "rowid", EventID: "coalesce(" + l.tag("") + ", " + l.eventID + ")", Pending: l.is.Unsettled},
		Key:      l.key,
		KeyToken: "postrider_token(" + l.key + ")",
		Lane:     fmt.Sprintf("postrider_lane(coalesce(%s, CAST(rowid AS TEXT)), %d)", l.key, l.Options.Lanes),
		New:      scan.Source{From: l.fresh, Where: l.freshWhere(), InOrder: l.fresh != l.table},
		Backlog:  l.backlog(), Retried: l.is.Retried, Settled: l.is.Settled(),
		Scheduled: l.is.Scheduled, DueTime: columnMillis(col(l.cols.NextRetryAt)),
		Timed:        scan.Source{From: l.rest, Where: l.indexed(l.is.Pending) + " AND " + l.is.Due},
		BlockersFrom: l.rest, FindsOldest: l.own || l.timed() && l.fresh != l.table,
		Member: "SELECT * FROM (%s)", Join: "CROSS JOIN", ParseTime: parseMillis,
	}
	if l.is.HasClaims {
		l.scan.Abandoned = scan.Source{From: l.rest, Where: l.alive(l.is.Abandoned)}
	}
	if where := l.retryWhere(); where != "" {
		l.scan.Retries = []scan.Source{{From: l.rest, Where: where}}
	}
	for _, b := range l.is.BlockingStates {
		if b.State != event.StateDead {
			b.Condition = l.alive(b.Condition)
		} else if l.own { // In its retry index, the time tells dead rows from the others.
			b.Condition += " AND " + col(l.cols.NextRetryAt) + " = " + lit(never)
		}
		l.scan.Blockers = append(l.scan.Blockers, b)
	}
	if l.byTime != "" {
		l.scanByScheduleIndex()
	} else if l.own && l.is.HasClaims && !l.is.FailedIsNew { // Each search of the retry index passes all scheduled rows, so states share one.
		l.scan.Retries[0].Where = l.alive(fmt.Sprintf("(%s AND %s OR %s)", l.is.Failed, l.is.Due, l.is.Abandoned))
		l.scan.Abandoned, l.scan.LiveBlockers = scan.Source{}, l.alive("TRUE")
	}
}

// eventColumns is scan.Table.Columns.
func (l *layout) eventColumns() string {
	created, due := "NULL", "NULL"
	if next := col(l.cols.NextRetryAt); l.cols.NextRetryAt != "" {
		due = "iif(" + next + " IS NULL, NULL, " + columnMillis(next) + ")"
	}
	if l.cols.CreatedAt != "" {
		created = columnMillis(col(l.cols.CreatedAt))
	}
	return strings.Join([]string{
		"rowid", l.eventID, text(l.cols.AggregateType), text(l.cols.AggregateID), text(l.cols.EventType), text(l.cols.Topic), l.key,
		payload(l.cols.Payload), text(l.cols.Headers), l.is.Name, l.retries(), created, due, now, "NULL", "0", l.tag(""),
		scan.Timing(&l.is),
	}, ", ")
}

// retries counts attempts, 0 where the table does not.
func (l *layout) retries() string {
	if l.cols.RetryCount == "" {
		return "0"
	}
	return "coalesce(CAST(" + col(l.cols.RetryCount) + " AS INTEGER), 0)" // a column can hold any type
}

func parseMillis(text string) (time.Time, error) {
	ms, err := strconv.ParseInt(text, 10, 64)
	return time.UnixMilli(ms).UTC(), err
}
