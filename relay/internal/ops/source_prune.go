package ops

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/cdc"
	"github.com/postrider/postrider/relay/internal/cdc/parked"
	"github.com/postrider/postrider/relay/internal/retention"
)

const (
	catchUpTimeout = time.Minute
	sourcePassTime = 30 * time.Second // of a background pass, so that the parked table gets its turn
)

// NewPruner returns the configured pruner. In log-only mode it covers the outbox table as well as store, the parked
// table. background says that it runs beside this process's relay.
func NewPruner(ctx context.Context, cfg *config.Config, store any, log *slog.Logger, background bool) (*retention.Pruner, error) {
	pruner, err := retention.New(ctx, cfg, store, log)
	if err != nil || !cfg.LogOnly() || cfg.Retention.Sent == 0 {
		return pruner, err
	}
	pruner.Upkeep = func(ctx context.Context, dryRun bool) (int64, error) {
		s, err := openSource(ctx, cfg, nil)
		if err != nil {
			return 0, err
		}
		defer s.close()
		return s.prune(ctx, dryRun, background)
	}
	return pruner, nil
}

// prune deletes the old rows that the position has passed. The others are the only copy if the log is lost.
func (s *logSource) prune(ctx context.Context, dryRun, background bool) (rows int64, err error) {
	table, err := s.table.Source(ctx)
	if err != nil {
		return 0, err
	}
	sel := parked.Selection{WithSent: true}
	if !table.HasTime() {
		if ids, err := table.IDs(ctx, sel, nil, 1); err != nil || len(ids) == 0 {
			return 0, err
		}
		return 0, &relay.SetupError{Kind: relay.SetupUsage, Thing: "table " + s.cfg.Outbox.Table,
			Reason: "has no time column to apply retention.sent to, so only parked events are pruned",
			Fix:    "set outbox.columns.created_at to a timestamp column\nor remove retention.sent"}
	}
	if err := table.CheckCascade(ctx); err != nil {
		return 0, err
	}
	sel.OlderThan = s.cfg.Retention.Sent
	began, timeUp := time.Now(), errors.New("time is up")
	err = eachPage(ctx, table, sel, func(ids []any) error {
		ids, err := s.published(ctx, ids, background)
		if err != nil || dryRun {
			rows += int64(len(ids))
			return err
		}
		for batch := range slices.Chunk(ids, s.cfg.Retention.Batch) {
			n, err := table.Delete(ctx, sel, batch)
			if rows += n; err != nil {
				return err
			}
		}
		if background && time.Since(began) > sourcePassTime {
			return timeUp
		}
		return nil
	})
	if errors.Is(err, timeUp) {
		err = nil
	}
	return rows, err
}

// published returns those of some committed rows that are behind the position.
func (s *logSource) published(ctx context.Context, ids []any, relayRuns bool) ([]any, error) {
	if !relayRuns {
		store, err := s.table.Lock(ctx)
		if err == nil {
			defer func() { _ = store.Close() }()
		} else if relayRuns = errors.Is(err, parked.ErrRelayRunning); !relayRuns {
			return nil, err
		}
	}
	at, err := s.position(ctx)
	if at == nil {
		return nil, err
	}
	var unpublished map[relay.RowID]bool
	if relayRuns { // it has the slot
		err = s.awaitEndOfLog(ctx, at)
	} else {
		unpublished, err = s.unpublished(ctx, *at)
	}
	if err != nil {
		return nil, err
	}
	return without(ids, unpublished), nil
}

// position returns nil before the first start, when nothing is published.
func (s *logSource) position(ctx context.Context) (*cdc.Position, error) {
	st, err := s.status(ctx)
	switch {
	case err != nil:
		return nil, err
	case st.State == PositionLost:
		return nil, s.conflict("rows are not pruned while the log position is lost", st.Recovery())
	}
	return st.Position, nil
}

// awaitEndOfLog waits until the relays have passed everything that is committed now.
func (s *logSource) awaitEndOfLog(ctx context.Context, at *cdc.Position) error {
	log, ok := s.log.(interface {
		Barrier(context.Context) (func(cdc.Position) bool, error)
	})
	if !ok {
		return s.conflict("this database's rows cannot be pruned beside a relay", "stop the relays and run: postrider prune")
	}
	passed, err := log.Barrier(ctx)
	for began := time.Now(); err == nil && (at == nil || !passed(*at)); {
		if time.Since(began) > catchUpTimeout {
			return s.conflict("rows are not pruned while the relay is more than a minute behind the log", "find the cause with: postrider status")
		}
		if err = pause(ctx); err == nil {
			at, err = s.position(ctx)
		}
	}
	return err
}
