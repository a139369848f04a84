package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/relay/internal/ops/verify"
	"github.com/postrider/postrider/relay/internal/store"
)

func modeCommand(c *cli) *cobra.Command {
	apply := &cobra.Command{
		Use:   "apply",
		Short: "Move the outbox to the configured mode",
		Long: "Move an outbox into or out of log-only mode, to match relay.after_send in this configuration. No event is lost\n" +
			"or sent twice, and failed, dead, discarded and scheduled events keep their state. All relays must be stopped;\n" +
			"services may keep writing. If the command is interrupted, run it again.",
		Example: "  postrider mode apply -c postrider.yaml --dry-run\n  postrider mode apply -c postrider.yaml",
		Args:    args(cobra.NoArgs),
	}
	var o store.ModeOptions
	apply.Flags().BoolVar(&o.Delete, "delete-published", false, "when leaving log-only mode, delete published rows instead of marking them")
	apply.Flags().BoolVar(&o.DryRun, "dry-run", false, dryRunUsage)
	yes := apply.Flags().Bool("yes", false, yesUsage)
	apply.RunE = c.onSource(func(ctx context.Context, cfg *store.Target) error {
		if o.Logger, o.Find = c.logger(&cfg.Config), verify.Finder(cfg); !*yes {
			o.Confirm = func(plan store.ModeChange) error {
				for _, step := range plan.Steps {
					c.talk("- %s", step)
				}
				return c.confirm(ctx, fmt.Sprintf("move outbox %s to %s mode", cfg.Outbox.Name, plan.To))
			}
		}
		res, err := store.ApplyMode(ctx, cfg, o)
		if err != nil {
			return err
		}
		return c.print(res, func(t *table) { drawModeChange(t, res) })
	})
	cmd := &cobra.Command{Use: "mode", Short: "Change between marking rows and log-only mode", Example: apply.Example}
	cmd.AddCommand(apply)
	return cmd
}

func drawModeChange(t *table, res store.ModeChange) {
	if !res.Changed {
		t.row("the outbox is already in " + res.To + " mode")
		return
	}
	t.row("mode", res.To+" (previously "+res.From+")")
	for i, step := range res.Steps {
		t.row(fmt.Sprint("step ", i+1), step)
	}
	if res.DryRun {
		t.row("dry run", "nothing was changed")
	} else {
		t.row("next", "start the relays with this configuration")
	}
}
