package app

import (
	"context"
	"errors"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/store/dropped"
)

const dropCheckInterval = 5 * time.Second

// guardAgainstDrops returns an error if the parked or companion table was dropped. Otherwise it connects the engine to
// a guard, and returns that if it needs watching.
func (a *app) guardAgainstDrops(ctx context.Context, outbox store.Outbox, reader *logReader, engine *relay.Options) (*dropped.Guard, error) {
	guard, err := store.DropGuard(ctx, a.cfg, outbox, a.log)
	if guard == nil {
		return nil, err
	}
	var log *store.LogReader
	if reader != nil {
		log = reader.LogReader
	}
	if err := guard.Check(ctx); err != nil || !store.GuardEngine(guard, engine, log) {
		return nil, err
	}
	return guard, nil
}

// watchDrops keeps the guard's record current, and calls halt if the table is dropped. That only restarts the relay, which
// then decides afresh, because the outbox table may be about to go too. guard may be nil.
func watchDrops(ctx context.Context, guard *dropped.Guard, halt func(error)) (stop func()) {
	return background(ctx, func(ctx context.Context) {
		for guard != nil && sleep(ctx, share.Interval(ctx, dropCheckInterval)) {
			switch err := guard.Check(ctx); {
			case err == nil:
				guard.Keep(ctx)
			case errors.Is(err, dropped.ErrDropped):
				halt(errors.New(relay.AsSetup(err).Thing + " was dropped"))
				return
			}
		}
	})
}
