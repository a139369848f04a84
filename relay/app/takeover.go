package app

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/setup/infer"
	"github.com/postrider/postrider/relay/internal/store"
)

const (
	takeoverSample = 1000
	// givenUpAfter is the age from which a row that another relay left counts as history.
	givenUpAfter = 7 * 24 * time.Hour
)

// checkLeftStates refuses the first start on a table if it would publish past a row that the old relay left failed or claimed,
// under a status that the configuration does not know. Later starts only warn, so that a running set-up keeps working.
func (a *app) checkLeftStates(ctx context.Context, queue store.Queue) error {
	if a.cfg.Outbox.Preset != "none" || a.cfg.LogOnly() || a.cfg.Relay.Claim != relay.ClaimLanes || !store.NeverRelayed(ctx, a.cfg) {
		return nil
	}
	if n, err := queue.CountUnknown(ctx); err != nil || n.Value == 0 {
		return err
	}
	left, err := queue.SQL().Newest(ctx, relay.Filter{States: []relay.State{relay.StateUnknown}, Limit: takeoverSample})
	if err != nil {
		return err
	}
	pending, _, err := queue.SQL().BacklogByKey(ctx)
	i := slices.IndexFunc(left, func(row relay.EventRow) bool {
		return row.Key != nil && pending[*row.Key] > 0 && row.Age < givenUpAfter && infer.LooksUnsent(row.Status)
	})
	if err != nil || i < 0 {
		return err
	}
	return &relay.SetupError{Kind: relay.SetupUsage, Thing: "outbox.states",
		Reason: fmt.Sprintf("does not say what %.40q means; event %.100q has that status, and other events of its key would be published without it", left[i].Status, left[i].ID),
		Fix: "to publish such rows in their place, set outbox.states.failed or outbox.states.sending to that value, or add it to outbox.states.new\n" +
			"to hold their keys until you retry or discard them, set outbox.states.dead to it\n" +
			"to never publish them, give them a status such as SKIPPED\n" +
			"list all such rows: postrider events list --status UNKNOWN"}
}

// watchIDOrder warns once if the ids of a table that is not Postrider's own seem to be allocated in blocks.
func (a *app) watchIDOrder(ctx context.Context, queue store.Queue) (stop func()) {
	return background(ctx, func(ctx context.Context) {
		if !ops.OrdersByIDAlone(a.cfg, queue.SQL()) {
			return
		}
		rows, _ := queue.SQL().Newest(ctx, relay.Filter{Limit: takeoverSample / 5}) // The poller reports database errors.
		if problem := ops.IDBlocks(rows); problem != "" {
			a.log.Warn("outbox table warning", "warning", problem+"; "+ops.FixIDBlocks)
		}
	})
}
