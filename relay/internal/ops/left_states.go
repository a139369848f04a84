package ops

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/adopt/infer"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
)

const (
	leftSample = 1000
	// givenUpAfter is the age from which a row that another relay left counts as history.
	givenUpAfter = 7 * 24 * time.Hour
)

// LeftState returns a refusal if a first start would publish past a row that the old relay left failed or claimed, under a
// status that the configuration does not know. In log-only mode it looks at the rows of the snapshot, and needs no queue.
func LeftState(ctx context.Context, cfg *store.Target, queue store.Queue) (refusal *diagnosis.Diagnosis, err error) {
	if cfg.Outbox.Preset != "none" || cfg.Relay.Claim != event.ClaimLanes {
		return nil, nil
	}
	if !cfg.LogOnly() {
		return leftState(ctx, queue, queue.SQL())
	}
	err = store.BeforeSnapshot(ctx, cfg, func(table *sqlstore.Admin) (err error) {
		refusal, err = leftState(ctx, table, table)
		return err
	})
	return refusal, err
}

func leftState(ctx context.Context, counter event.Admin, table *sqlstore.Admin) (*diagnosis.Diagnosis, error) {
	if n, err := counter.CountUnknown(ctx); err != nil || n.Value == 0 {
		return nil, err
	}
	left, err := table.Newest(ctx, event.Filter{States: []event.State{event.StateUnknown}, Limit: leftSample})
	if err != nil {
		return nil, err
	}
	pending, _, err := table.BacklogByKey(ctx)
	i := slices.IndexFunc(left, func(row event.EventRow) bool {
		return row.Key != nil && pending[*row.Key] > 0 && row.Age < givenUpAfter && infer.LooksUnsent(row.Status)
	})
	if err != nil || i < 0 {
		return nil, err
	}
	return diagnosis.Usage.New("outbox.states",
		fmt.Sprintf("does not say what %.40q means; event %.100q has that status, and other events of its key would be published without it", left[i].Status, left[i].ID)).
		Say("to publish such rows in their place, set outbox.states.failed or outbox.states.sending to that value, or add it to outbox.states.new\n" +
			"to hold their keys until you retry or discard them, set outbox.states.dead to it\n" +
			"to never publish them, give them a status such as SKIPPED\n" +
			"list all such rows: ").Run("postrider events list --status UNKNOWN"), nil
}
