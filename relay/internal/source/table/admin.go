package table

import (
	"context"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// Counts implements event.Admin.
func (s *Store) Counts(ctx context.Context, bound int) (event.Counts, error) {
	if err := s.db.Ready(ctx, false); err != nil {
		return event.Counts{}, err
	}
	if s.plan.Counts != nil {
		return s.plan.Counts(ctx, s.SQL(), bound)
	}
	return s.SQL().Counts(ctx, bound)
}

// CountUnknown implements event.Admin.
func (s *Store) CountUnknown(ctx context.Context) (event.Count, error) {
	return s.layout.countUnknown(ctx)
}

// List implements event.Admin.
func (s *Store) List(ctx context.Context, f event.Filter) ([]event.EventRow, error) {
	return s.SQL().List(ctx, f)
}

// Get implements event.Admin.
func (s *Store) Get(ctx context.Context, eventID string) (event.EventRow, bool, error) {
	return s.SQL().Get(ctx, eventID)
}

// Retry implements event.Admin.
func (s *Store) Retry(ctx context.Context, f event.Filter, dryRun bool) (done, skipped int64, err error) {
	return s.SQL().Retry(ctx, f, dryRun)
}

// Discard implements event.Admin.
func (s *Store) Discard(ctx context.Context, f event.Filter, reason string, dryRun bool) (done, skipped int64, err error) {
	return s.SQL().Discard(ctx, f, reason, dryRun)
}

// ReadRows implements event.Store.
func (s *Store) ReadRows(ctx context.Context, ids []string, visit func(*event.EventRow) error) error {
	return s.SQL().ReadRows(ctx, ids, visit)
}

// KeepsDiscarded implements event.Admin.
func (s *Store) KeepsDiscarded() bool { return s.SQL().KeepsDiscarded() }

// LockRetention takes the table's retention lock, or returns nil if it is held.
func (s *Store) LockRetention(ctx context.Context) (*db.Lock, error) {
	return s.db.LockRetention(ctx)
}

// TableBytes returns the size of the outbox table.
func (s *Store) TableBytes(ctx context.Context) (int64, error) { return s.db.TableBytes(ctx) }

// SQL describes the table to operators' commands and to retention.
func (s *Store) SQL() *sqlstore.Admin {
	a := s.db.SQL()
	a.Columns, a.SkipDead, a.AllowCascade = s.m.Columns, s.skipsDead(), s.options.Table.AllowCascade
	created := s.kind(a.Columns.CreatedAt) // Text may or may not have an offset.
	a.ZoneAssumed = !s.options.Table.Own && s.options.Table.TimeZone == "" && (created == db.KindLocalTime || created == db.KindText)
	s.layout.describe(a)
	a.IDCounter = s.idCounter(a.Query)
	a.ReadArchived = (&archiveReader{s, map[time.Time]time.Time{}}).read
	a.Name, a.Quote, a.Param = s.Table, s.sql.Quote, s.sql.Param // These depend on neither the layout nor the driver's plan.
	return a
}

// Redirects returns the topics that operators chose for rows.
func (s *Store) Redirects(ctx context.Context, rows []event.RowID) (map[event.RowID]string, error) {
	return s.SQL().Redirects(ctx, rows)
}
