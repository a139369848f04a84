package store

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/postrider/postrider/relay/internal/source/cdc/logrelay"
	"github.com/postrider/postrider/relay/internal/source/cdc/parked"
	"github.com/postrider/postrider/relay/internal/task"
)

// parkedState is what the database alone says about a log-only outbox.
type parkedState struct {
	restarted  bool   // A command has stored a position that no relay has adopted yet.
	formerName string // It is set if the log was last read under another outbox.name.
}

func readParkedState(ctx context.Context, cfg *Target) (s parkedState, err error) {
	table, err := OpenParked(ctx, cfg)
	if err != nil {
		return s, err
	}
	defer func() { _ = table.Close() }()
	seq, start, err := table.State(ctx)
	if err != nil || seq == 0 {
		return s, err
	}
	bookmark, err := logrelay.ReadBookmark(ctx, table)
	if s.restarted = start != ""; bookmark.Outbox != cfg.Outbox.Name {
		s.formerName = bookmark.Outbox
	}
	return s, err
}

// CheckName fails if outbox.name has changed and no command has confirmed it. The log reader would find that too, but
// by then parked events that only the former name's progress lists could have been published again.
func (r *LogReader) CheckName(ctx context.Context, log *slog.Logger) error {
	state, err := readParkedState(ctx, r.cfg)
	if err != nil || state.formerName == "" || state.restarted {
		return err
	}
	checkpoint, err := storedCheckpoint(ctx, r.cfg, r.cfg.Outbox.Name, log)
	if err != nil || checkpoint != nil {
		return err
	}
	return logrelay.ErrNoCheckpoint
}

// AwaitFormerName waits until a renamed log-only tenant's former outbox has retired. Its relay would wait too, but as
// for one with wrong settings. Any other error is left for that relay to report.
func AwaitFormerName(ctx context.Context, cfg *Target, log *slog.Logger) error {
	for logged := false; ; logged = true {
		state, err := readParkedState(ctx, cfg)
		if err != nil || state.formerName == "" {
			return ctx.Err()
		}
		q, err := openExclusive(ctx, cfg, parked.Mapping(cfg.Outbox.Table), Read)
		if err == nil {
			if err = acquire(ctx, q, errRelayRunning); err == nil {
				_ = q.Close()
			}
		}
		if !errors.Is(err, errRelayRunning) {
			return ctx.Err()
		}
		if !logged {
			log.Info("the tenant was renamed; waiting for its table to be released", "tenant_outbox", cfg.Outbox.Name, "former_outbox", state.formerName)
		}
		if !task.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
	}
}
