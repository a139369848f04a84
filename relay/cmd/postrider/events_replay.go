package main

import (
	"context"
	"math"
	"time"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/retention/capacity"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/duration"
)

func eventsReplayCommand(c *cli) *cobra.Command {
	var options ops.ReplayOptions
	var rate, after string
	replay := func(ctx context.Context, store store.Outbox, f event.Filter, o ops.RepairOptions) (ops.Repair, error) {
		o.Progress, o.NeedsAge = c.replayProgress(), !options.NoHeader
		f.After, options.RepairOptions = event.RowID(after), o
		return ops.Replay(ctx, store, f, options)
	}
	cmd := c.repairCommand(repairVerb{outcome: "queued for replay", run: replay, limit: math.MaxInt, example: "--since 1h"}, &cobra.Command{
		Use:   "replay [EVENT_ID…]",
		Short: "Publish SENT events again",
		Long: "Queue SENT events for the relays to publish again, in order within each key. They keep their event ids\n" +
			"and gain the header postrider_replay. The command pauses while 10,000 events are waiting.\n" +
			"It refuses events whose records could not carry that header and their age, unless you pass --no-header.\n" +
			"Every group reads them, after any newer events of their keys. One without an inbox applies them again.\n" +
			"An inbox drops those that it has recorded, unless you delete their inbox rows first.\n" +
			"If a group has dead-lettered an event, replay its dead letter instead: Postrider's consumers drop a new copy.",
		Example: "  postrider events replay --type OrderCreated --since 2h --dry-run\n" +
			"  postrider events replay --since 2026-03-01T12:00Z --until 2026-03-01T14:00Z --rate 500/s --reason 'topic was recreated'",
		PreRunE: func(*cobra.Command, []string) (err error) {
			if options.Wait <= 0 {
				return diagnosis.Usage.New("--wait", "must be positive").Say("use a duration such as 5m")
			}
			if rate == "" {
				return nil
			}
			if options.Rate, err = capacity.ParseRate(rate); err != nil || options.Rate <= 0 {
				return diagnosis.Usage.New("--rate", "is not a positive rate").Say("use a rate such as 500/s")
			}
			return nil
		},
	})
	flags := cmd.Flags()
	flags.Lookup("limit").DefValue = "all"
	flags.Lookup("status").Usage = "SENT selects every sent event"
	flags.StringVar(&rate, "rate", "", "maximum rate, such as 500/s (default unlimited)")
	flags.StringVar(&after, "after", "", "start after this row id, to continue a replay")
	flags.Var(duration.NewValue(&options.Wait, time.Minute), "wait", "longest pause for the relays to catch up")
	flags.BoolVar(&options.NoHeader, "no-header", false, "replay without the headers that show an event's age; a pruned inbox may apply it again")
	return cmd
}

// replayProgress prints a line at most every two seconds.
func (c *cli) replayProgress() func(int64, int, bool) {
	var last time.Time
	return func(done int64, total int, waiting bool) {
		if time.Since(last) < 2*time.Second || done == int64(total) {
			return
		}
		if last = time.Now(); waiting {
			c.talk("queued %d of %d; waiting for a relay to publish them", done, total)
		} else {
			c.talk("queued %d of %d", done, total)
		}
	}
}
