package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/ops/verify"
	"github.com/postrider/postrider/relay/internal/store"
)

func sourceCommand(c *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "source",
		Short:   "Show, resume, reset or drop the log position of relay.after_send: leave",
		Example: "  postrider source show -c postrider.yaml\n  postrider source resume -c postrider.yaml --dry-run",
	}
	cmd.AddCommand(sourceShowCommand(c), sourceResumeCommand(c), sourceResetCommand(c), sourceDropCommand(c))
	return cmd
}

func (c *cli) onSource(f func(context.Context, *store.Target) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, _ []string) error {
		cfg, err := c.loadConfig(needKafka)
		if err != nil {
			return err
		}
		return because(cmd.Context(), f(cmd.Context(), store.WithLanes(cmd.Context(), cfg)))
	}
}

func sourceShowCommand(c *cli) *cobra.Command {
	return &cobra.Command{
		Use:     "show",
		Short:   "Show the log position and its lag",
		Long:    "Show the log position, its lag and how much log the database retains. Exits with code 3 if the position is lost.",
		Example: "  postrider source show -c postrider.yaml\n  postrider source show -c postrider.yaml -o json",
		Args:    args(cobra.NoArgs),
		RunE: c.onSource(func(ctx context.Context, cfg *store.Target) error {
			st, err := store.ShowSource(ctx, cfg)
			if err != nil {
				return err
			}
			if err := c.print(st, func(t *table) { drawSource(t, st) }); err != nil || st.State != store.PositionLost {
				return err
			}
			for _, step := range st.Recovery().Split("\n") {
				c.advise(diagnosis.Say("next: ").Then(step.Map(diagnosis.Prose, printable).Map(diagnosis.Statement, printable)))
			}
			return withCode(exitFindings, nil)
		}),
	}
}

func drawSource(t *table, st store.SourceStatus) {
	t.row("log position", st.State, describePosition(st))
	if st.State != store.PositionOK {
		return
	}
	t.row("log lag", st.BehindBytes, "bytes, including changes to other tables")
	retained := "bytes"
	if st.Slot != nil {
		retained += ", by slot " + *st.Slot
	}
	t.row("log retained", st.RetainedBytes, retained)
}

func describePosition(st store.SourceStatus) string {
	text := "no stored position"
	if st.Position != nil {
		text = st.Position.Log
	} else if st.Error != nil {
		return *st.Error
	}
	if st.CommittedAt != nil {
		text += ", stored at " + *st.CommittedAt
	}
	if st.Error != nil {
		text += "; " + *st.Error
	}
	return text
}

func sourceResetCommand(c *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "reset",
		Short: "Jump to the end of the log, which can skip or repeat events",
		Long: "After a lost slot or a purged binlog, use postrider source resume instead: it publishes only what Kafka lacks.\n\n" +
			"This moves the position to the end of the log, without looking at Kafka. With a snapshot, the rows in the table\n" +
			"are published again. Without one, unpublished events are skipped for good. Parked events are kept.\n" +
			"Choose with --snapshot or --no-snapshot. With relay.snapshot: initial, the default is a snapshot.\n" +
			"All relays must be stopped. If the command is interrupted, run it again.",
		Example: "  postrider source reset -c postrider.yaml --dry-run\n  postrider source reset -c postrider.yaml --snapshot",
		Args:    args(cobra.NoArgs),
	}
	var o store.ResetOptions
	cmd.Flags().BoolVar(&o.Snapshot, "snapshot", false, "publish the rows in the table; some may be duplicates")
	none := cmd.Flags().Bool("no-snapshot", false, "publish only new events; some may be missing")
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, dryRunUsage)
	yes := cmd.Flags().Bool("yes", false, yesUsage)
	cmd.RunE = c.onSource(func(ctx context.Context, cfg *store.Target) error {
		switch {
		case o.Snapshot && *none:
			return diagnosis.Usage.New("--snapshot", "contradicts --no-snapshot").Say("pass only one of them")
		case cmd.Flags().Changed("snapshot") || *none:
			o.Chosen = true
		case cfg.Relay.Snapshot == "" && cfg.LogOnly() && !o.DryRun:
			return store.ErrSnapshotChoice
		default:
			o.Snapshot = cfg.Relay.Snapshot != config.SnapshotNever
		}
		if o.Logger = c.logger(&cfg.Config); !*yes {
			o.Confirm = func(plan store.SourceReset) error {
				c.talk("position: %s", plan.Previous.State)
				c.talk("may be missing: %s", plan.Missing)
				c.talk("may be duplicated: %s", plan.Duplicated)
				return c.confirm(ctx, "reset the log position of outbox "+cfg.Outbox.Name)
			}
		}
		res, err := store.ResetSource(ctx, cfg, o)
		if err != nil {
			return err
		}
		return c.print(res, func(t *table) { drawReset(t, res) })
	})
	return cmd
}

func drawReset(t *table, res store.SourceReset) {
	t.row("previous position", res.Previous.State+": "+describePosition(res.Previous))
	t.row("snapshot", res.Snapshot)
	t.row("may be missing", res.Missing)
	t.row("may be duplicated", res.Duplicated)
	if !res.DryRun {
		t.row("new position", res.Position.Log)
		return
	}
	other := "with --snapshot"
	if res.Snapshot {
		other = "with --no-snapshot"
	}
	missing, duplicated := res.Previous.ResetRisks(!res.Snapshot)
	t.row(other, "missing: "+missing+"; duplicated: "+duplicated)
	t.row("dry run", "nothing was changed")
}

func sourceDropCommand(c *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drop",
		Short: "End log-only mode: mark published rows, then drop the slot and the position",
		Long: "Mark the published rows as sent, so that a polling relay sends only the others, then drop the replication\n" +
			"slot and the position. It refuses if events would be stranded or republished. All relays must be stopped.\n" +
			"If the command is interrupted, run it again. To go on with another mode, use postrider mode apply instead.",
		Example: "  postrider source drop -c postrider.yaml --dry-run\n  postrider source drop -c postrider.yaml",
		Args:    args(cobra.NoArgs),
	}
	var o store.DropOptions
	cmd.Flags().BoolVar(&o.Delete, "delete-published", false, "delete published rows instead of marking them")
	cmd.Flags().BoolVar(&o.Force, "force", false, "skip the checks and change no rows; events may be lost or republished")
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, dryRunUsage)
	yes := cmd.Flags().Bool("yes", false, yesUsage)
	cmd.RunE = c.onSource(func(ctx context.Context, cfg *store.Target) error {
		if o.Force && o.Delete {
			return diagnosis.Usage.New("--force", "changes no rows, which contradicts --delete-published").Say("pass only one of them")
		}
		if o.Logger, o.Find = c.logger(&cfg.Config), verify.Finder(cfg); !*yes {
			o.Confirm = func(plan store.SourceDrop) error {
				return c.confirm(ctx, fmt.Sprintf("%s and drop the log position of outbox %s", dropAction(plan), cfg.Outbox.Name))
			}
		}
		res, err := store.DropSource(ctx, cfg, o)
		if err != nil {
			return err
		}
		return c.print(res, func(t *table) {
			t.row("previous position", res.Previous.State+": "+describePosition(res.Previous))
			t.row("action", dropAction(res))
			if res.DryRun {
				t.row("dry run", "nothing was changed")
			} else {
				t.row("next", c.suggest(diagnosis.Say("to poll the table, change relay.after_send and run: ").Run("postrider lanes reset")))
			}
		})
	})
	return cmd
}

func dropAction(d store.SourceDrop) string {
	if d.Published == "keep" {
		return "keep all rows unchanged"
	}
	return d.Published + " " + number(int(d.Rows), "published row")
}
