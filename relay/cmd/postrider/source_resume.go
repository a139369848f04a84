package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/store"
)

func sourceResumeCommand(c *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "resume",
		Short: "Continue from the same position after a table swap, a new partition or another gap",
		Long: "Accept that the log may lack the events that the relay's error describes, and let the relays continue from\n" +
			"their position. Nothing in the log is skipped or repeated. To publish a missed event, insert its row again.\n" +
			"All relays must be stopped.",
		Example: "  postrider source resume -c postrider.yaml --dry-run\n  postrider source resume -c postrider.yaml",
		Args:    args(cobra.NoArgs),
	}
	var o store.ResumeOptions
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, dryRunUsage)
	yes := cmd.Flags().Bool("yes", false, yesUsage)
	cmd.RunE = c.onSource(func(ctx context.Context, cfg *config.Config) error {
		if o.Logger = c.logger(cfg); !*yes {
			o.Confirm = func(plan store.SourceResume) error {
				c.talk("gap: %s", printable(*plan.Previous.Error))
				return c.confirm(ctx, "continue outbox "+cfg.Outbox.Name+" without the events that its log missed")
			}
		}
		res, err := store.ResumeSource(ctx, cfg, o)
		if err != nil {
			return err
		}
		return c.print(res, func(t *table) {
			t.row("gap", *res.Previous.Error)
			t.row("may be missing", "the events of that gap, unless their rows are inserted again")
			if res.DryRun {
				t.row("dry run", "nothing was changed")
			} else {
				t.row("next", "start the relays")
			}
		})
	})
	return cmd
}
