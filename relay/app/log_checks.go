package app

import (
	"context"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/cdc"
	"github.com/postrider/postrider/relay/internal/db/dburl"
	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/store"
)

const logCheckTimeout = time.Minute

// checkTakeover fails if this relay could not read the log from the stored position. It leaves the slot to its holder.
func (l *logReader) checkTakeover(ctx context.Context) error {
	defer share.Turn(ctx, "open "+dburl.Scope(l.a.cfg.StoreURL()))()
	if l.streamed.Load() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, logCheckTimeout)
	defer cancel()
	if err := l.Log.(cdc.Checker).Check(ctx, true); err != nil {
		return err
	}
	source, err := store.ShowSource(ctx, l.a.cfg)
	if err == nil && source.State == store.PositionLost {
		return &relay.SetupError{Kind: relay.SetupConflict, Thing: "change log", Reason: *source.Error, Fix: source.Recovery()}
	}
	return err
}

// logPrivileges fails only for a missing privilege. The reader reports everything else.
func logPrivileges(ctx context.Context, log *store.LogReader) error {
	ctx, cancel := context.WithTimeout(ctx, logCheckTimeout)
	defer cancel()
	if setup := relay.AsSetup(log.Log.(cdc.Checker).Check(ctx, true)); setup != nil && setup.Kind == relay.SetupPermission {
		return setup
	}
	return nil
}
