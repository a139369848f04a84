package main

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/ops/verify"
	"github.com/postrider/postrider/relay/internal/retention"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/task"
)

func pruneCommand(c *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "prune",
		Short: "Remove rows that have outlived their retention",
		Long: "Apply retention.sent and retention.dead to the whole table now. Pending events and dead events that\n" +
			"block a key are never removed. A removed event cannot be traced or replayed. Use the relays' configuration, because\n" +
			"relay.retry.on_dead decides which dead events block a key. It is safe to interrupt, and to run beside relays.",
		Example: "  postrider prune --set retention.sent=7d --dry-run\n  postrider prune --set retention.sent=7d",
		Args:    args(cobra.NoArgs),
	}
	dryRun := cmd.Flags().Bool("dry-run", false, dryRunUsage)
	yes := cmd.Flags().Bool("yes", false, yesUsage)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return c.lookStore(cmd.Context(), func(cfg *store.Target, store store.Outbox) error {
			return c.pruneOutbox(cmd.Context(), cfg, store, *dryRun, *yes)
		})
	}
	return cmd
}

func (c *cli) pruneOutbox(ctx context.Context, cfg *store.Target, outbox store.Outbox, dryRun, confirmed bool) error {
	if cfg.Retention.Sent == 0 && cfg.Retention.Dead == 0 {
		return diagnosis.Usage.New("retention", "is not configured").
			Say("set retention.sent or retention.dead; to count what a week's retention would delete, add --dry-run --set retention.sent=7d")
	}
	pruner, err := outbox.Pruner(ctx, store.PruneOptions{Logger: c.logger(&cfg.Config), Find: verify.Finder(cfg)})
	if err != nil {
		return err
	}
	if warning := pruner.Table.SQL().HiddenCascades(ctx).String(); warning != "" {
		c.talk("warning: %s", warning)
	}
	action, outcome := "delete", "deleted"
	if cfg.Retention.Mode == "archive" {
		action, outcome = "archive and delete", "archived and deleted"
	}
	if dryRun {
		outcome = "would be " + outcome
	} else if !confirmed {
		what := "expired rows"
		if isTerminal(c.in) {
			rows, err := c.prunePass(ctx, pruner, true, "found")
			if err != nil {
				return err
			}
			what = number(int(rows), "expired row")
		}
		if err := c.confirm(ctx, action+" "+what+" from "+cfg.Outbox.Table); err != nil {
			return err
		}
	}
	rows, err := c.prunePass(ctx, pruner, dryRun, outcome)
	if err != nil && rows == 0 {
		return err
	}
	result := map[string]any{"rows": rows, "selected": rows, "mode": cfg.Retention.Mode, "dry_run": dryRun, "complete": err == nil}
	return errors.Join(err, c.print(result, func(t *table) { t.row(number(int(rows), "row") + " " + outcome) }))
}

// prunePass waits for the retention lock and makes one pass, with progress on stderr.
func (c *cli) prunePass(ctx context.Context, pruner *retention.Pruner, dryRun bool, outcome string) (rows int64, err error) {
	reported := time.Now()
	options := retention.Options{DryRun: dryRun, Progress: func(n int64) {
		if rows += n; time.Since(reported) >= 2*time.Second {
			reported = time.Now()
			c.talk("%s %s so far", number(int(rows), "row"), outcome)
		}
	}}
	for first := true; ; first = false {
		if _, err = pruner.Run(ctx, options); !errors.Is(err, retention.ErrBusy) {
			return rows, err
		}
		if first {
			c.talk("%v; waiting", err)
		}
		if !task.Sleep(ctx, 300*time.Millisecond) {
			return 0, context.Cause(ctx)
		}
	}
}
