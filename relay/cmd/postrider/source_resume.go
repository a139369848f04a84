package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/relay/internal/ops/verify"
	"github.com/postrider/postrider/relay/internal/store"
)

func sourceResumeCommand(c *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "resume",
		Short: "Continue after a gap in the log, a lost position, or a move to another server or cluster",
		Long: "After a gap, accept that the log may lack the events that the relay's error describes, and continue from the same\n" +
			"position. After a lost position, queue the events that the log or the table has and Kafka lacks. After a move,\n" +
			"bind outbox.name to this database. An unpublished event that neither the log nor the table has is lost.\n\n" +
			notOnACopy + "All relays must be stopped. If the command is interrupted, run it again.",
		Example: "  postrider source resume -c postrider.yaml --dry-run\n  postrider source resume -c postrider.yaml",
		Args:    args(cobra.NoArgs),
	}
	var o store.ResumeOptions
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, dryRunUsage)
	yes := cmd.Flags().Bool("yes", false, yesUsage)
	cmd.RunE = c.onSource(func(ctx context.Context, cfg *store.Target) error {
		if o.Logger, o.Locate = c.logger(&cfg.Config), verify.Locator(cfg); !*yes {
			o.Confirm = func(plan store.SourceResume) error {
				c.talk("cause: %s\nmay be missing: %s\nmay be duplicated: %s\nto be published: %s",
					printable(resumeCause(plan)), plan.Missing, plan.Duplicated, number(plan.Parked, "event"))
				return c.confirm(ctx, "continue outbox "+cfg.Outbox.Name+" on this database")
			}
		}
		res, err := store.ResumeSource(ctx, cfg, o)
		if err != nil {
			return err
		}
		return c.print(res, func(t *table) {
			t.row("cause", resumeCause(res))
			t.row("may be missing", res.Missing)
			t.row("may be duplicated", res.Duplicated)
			if res.Parked > 0 {
				t.row("to be published", number(res.Parked, "event"))
			}
			if res.Assumed > 0 {
				t.row("left out", number(res.Assumed, "old event")+" that the relay had passed, but that this cluster does not have")
			}
			if res.DryRun {
				t.row("dry run", "nothing was changed")
			} else {
				t.row("next", "start the relays")
			}
		})
	})
	return cmd
}

func resumeCause(res store.SourceResume) string {
	if res.Previous.Error == nil {
		return "the database was moved or restored"
	}
	return *res.Previous.Error
}
