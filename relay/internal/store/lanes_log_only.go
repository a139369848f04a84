package store

import (
	"context"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/cdc/parked"
)

var errFewerLanes = diagnosis.Conflict.New("relay.lanes",
	"cannot be lowered with relay.after_send: leave, because that deletes the control topic and the log position in it").
	Say("keep the lane count; in this mode it affects only parked events")

// resetLogOnlyLanes binds the lanes to the parked table. Before the first start it also marks what a polling relay
// published but did not mark, which the snapshot would publish again.
func resetLogOnlyLanes(ctx context.Context, cfg *Target, o lanesOptions) (res LanesReset, err error) {
	table, err := OpenParked(ctx, cfg)
	if err != nil {
		return res, err
	}
	defer func() { _ = table.Close() }()
	if o.confirmed {
		if lost, _ := acceptLoss(checkParked(ctx, cfg, table), o.logger); lost { // The reset explains other errors.
			return resetDroppedParked(ctx, cfg, table, o)
		}
	}
	seq, _, err := table.State(ctx)
	if err != nil {
		return res, err
	}
	if seq == 0 {
		if res, renamed, err := followRename(ctx, cfg, table, o); renamed || err != nil {
			return res, err
		}
	}
	polled, mode, err := openPolled(ctx, cfg)
	if polled != nil {
		_ = polled.Close()
	} else if err != nil {
		return res, err
	}
	if o.keepTopic = seq > 0; seq > 0 || polled == nil {
		return resetLanes(ctx, cfg, o)
	}
	before, err := resetLanes(ctx, withMode(cfg, mode), o)
	if err != nil || o.dryRun {
		return before, err
	}
	res, err = resetLanes(ctx, cfg, o)
	before.Table = res.Table
	return before, err
}

// followRename takes the parked events along if the lanes belong to the parked table of another outbox.table.
func followRename(ctx context.Context, cfg *Target, table *parked.Table, o lanesOptions) (res LanesReset, renamed bool, err error) {
	if res, err = resetLanes(ctx, cfg, lanesOptions{logger: o.logger, dryRun: true, confirmed: o.confirmed}); err != nil {
		return res, false, err
	}
	before := *cfg
	if before.Outbox.Table = parked.FormerName(res.PreviousTable, res.Table); before.Outbox.Table == "" {
		return res, false, nil
	}
	former, err := OpenParked(ctx, &before)
	if err != nil {
		return res, false, err
	}
	defer func() { _ = former.Close() }()
	if started, err := former.Started(ctx); !started {
		return res, false, err
	}
	// Marking what Kafka already has comes first, while the progress records still match the rows.
	o.keepTopic = true
	marked, err := resetLanes(ctx, &before, o)
	if res.Unmarked = marked.Unmarked; err != nil || o.dryRun {
		return res, true, err
	}
	if err := table.TakeOver(ctx, former); err != nil {
		return res, true, err
	}
	_, err = resetLanes(ctx, cfg, o)
	return res, true, err
}
