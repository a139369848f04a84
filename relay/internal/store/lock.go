package store

import (
	"context"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
)

var errRelayRunning = diagnosis.Conflict.New("outbox", "a relay is running on it").
	Say("stop all relays (").Run("postrider status").Say(" lists them), then repeat the command")

// openExclusive opens a table under a name that no relay can have, so that its lock excludes them all.
func openExclusive(ctx context.Context, cfg *Target, table event.Table, role Role) (Queue, error) {
	return openAs(ctx, cfg, "operator command", table, role)
}

func openAs(ctx context.Context, cfg *Target, name string, table event.Table, role Role) (Queue, error) {
	o := Options(cfg, role)
	o.Name, o.Table, o.Claim, o.Lanes = name, table, event.ClaimLanes, 1
	return openQueue(ctx, o)
}

// openPolled opens the outbox table of a log-only configuration as a marking relay would, and returns that relay's
// relay.after_send. The queue is nil if there can be no such relay. Log-only relays share its lock.
func openPolled(ctx context.Context, cfg *Target) (q Queue, mode string, err error) {
	table := cfg.Table()
	for _, table.AfterSend = range []string{"mark", "delete"} {
		if q, err = openAs(ctx, cfg, "log-only mode", table, Read); err == nil {
			return q, table.AfterSend, nil
		}
		if setup := diagnosis.As(err); setup == nil || setup.Kind == diagnosis.Unreachable {
			return nil, "", err
		}
	}
	return nil, "", nil
}

// acquire keeps relays on standby until the queue is closed. If one is running, it closes the queue and returns busy.
func acquire(ctx context.Context, q Queue, busy error) error {
	ctx, refuse := context.WithCancelCause(ctx)
	defer refuse(nil)
	_, err := q.Acquire(ctx, func(string) { refuse(busy) })
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		_ = q.Close()
	}
	return err
}

// ExcludeRelays opens an outbox and keeps relays on standby until it is closed. It fails if one is running.
func ExcludeRelays(ctx context.Context, cfg *Target, command string) (Outbox, error) {
	// Under a name that no relay can have, the table's lock excludes them all.
	exclusive := *cfg
	exclusive.Outbox.Name, exclusive.Relay.Claim = command, event.ClaimLanes
	outbox, err := Open(ctx, &exclusive, Repair)
	if err != nil {
		return nil, err
	}
	return outbox, acquire(ctx, outbox.Queue(), errRelayRunning)
}
