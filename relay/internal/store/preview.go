package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/schedule"
	"github.com/postrider/postrider/relay/internal/source/cdc/parked"
	"github.com/postrider/postrider/relay/internal/source/drivers"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// HasQueue is false only in log-only mode before its first start.
func HasQueue(ctx context.Context, cfg *Target) (bool, error) {
	if !cfg.LogOnly() {
		return true, nil
	}
	table, err := OpenParked(ctx, cfg)
	if err != nil {
		return false, err
	}
	defer func() { _ = table.Close() }()
	return table.Started(ctx)
}

// BeforeSnapshot calls f with the outbox table if log-only mode has yet to start, and will publish the existing rows then.
func BeforeSnapshot(ctx context.Context, cfg *Target, f func(*sqlstore.Admin) error) error {
	if cfg.Relay.Snapshot != config.SnapshotInitial {
		return nil
	}
	if started, err := HasQueue(ctx, cfg); err != nil || started {
		return err
	}
	rows, err := table.OpenUnmarked(ctx, drivers.Connect, Options(cfg, Read))
	if setup := diagnosis.As(err); setup != nil && setup.Kind != diagnosis.Unreachable {
		return nil // The snapshot reports what it needs.
	} else if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }()
	return f(rows.SQL())
}

// WalkSnapshot visits the rows that a snapshot would publish, until visit returns false.
func WalkSnapshot(ctx context.Context, cfg *Target, visit func(*event.EventRow) bool) error {
	log, err := ChangeLog(ctx, cfg, nil)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	enough, rule := errors.New("scan limit reached"), mapping.ScheduleRule(cfg.Table())
	err = log.PreviewSnapshot(ctx, func(e *event.Event) error {
		row := parked.RowOf(e)
		row.BlocksKey = !e.NotBefore.IsZero() && rule.Kind(e.NotBefore, e.CreatedAt) == schedule.Ordinary
		if visit(&row) {
			return nil
		}
		cancel() // or the driver would read the rest of the result
		return enough
	})
	if err != nil && !errors.Is(err, enough) {
		return fmt.Errorf("preview the snapshot: %w", err)
	}
	return nil
}

// WalkUnread visits the events between the stored log position and the end of the log, and leaves the position alone.
// It returns false if there is no position, or if a relay is reading the log.
func WalkUnread(ctx context.Context, cfg *Target, visit func(*event.Event) error) (bool, error) {
	if started, err := HasQueue(ctx, cfg); !started {
		return false, err
	}
	s, err := openSource(ctx, cfg, nil)
	if err != nil {
		return false, err
	}
	defer s.Close()
	lock, err := s.lock(ctx, Read)
	if errors.Is(err, errRelayRunning) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer func() { _ = lock.Close() }()
	st, err := s.status(ctx)
	if err != nil || st.Position == nil || st.State == PositionLost {
		return false, err
	}
	return true, s.peek(ctx, *st.Position, visit)
}
