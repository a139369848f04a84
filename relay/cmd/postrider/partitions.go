package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/retention"
	"github.com/postrider/postrider/relay/internal/source/db/partition"
	"github.com/postrider/postrider/relay/internal/store"
)

func partitionsCommand(c *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "partitions",
		Short:   "List, create or drop partitions of the outbox table",
		Example: "  postrider partitions list\n  postrider partitions drop --dry-run",
	}
	cmd.AddCommand(partitionsList(c), partitionsCreate(c), partitionsDrop(c))
	return cmd
}

func (c *cli) partitionsRunE(f func(context.Context, *store.Target, retention.Table) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, _ []string) error {
		return c.lookStore(cmd.Context(), func(cfg *store.Target, outbox store.Outbox) error {
			if err := outbox.Can(cmd.Context(), store.Partition); err != nil {
				return err
			}
			return f(cmd.Context(), cfg, outbox.Queue())
		})
	}
}

func partitionsList(c *cli) *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "Show the period and size of each partition",
		Example: "  postrider partitions list -o json",
		Args:    args(cobra.NoArgs),
		RunE: c.partitionsRunE(func(ctx context.Context, cfg *store.Target, _ retention.Table) error {
			outbox, err := store.OpenPartitions(ctx, &cfg.Config)
			if err != nil {
				return err
			}
			defer outbox.Close()
			all, err := outbox.List(ctx)
			if err != nil {
				return err
			}
			return c.print(map[string]any{"partitions": all}, func(t *table) {
				t.header("PARTITION", "STATE", "EVENTS (UTC)", "ROWS", "SIZE")
				for _, p := range all {
					t.row(p.Name, p.State, partitionPeriod(p), fmt.Sprint("~", p.Rows), fmt.Sprintf("%.1f MB", float64(p.Bytes)/1e6))
				}
			})
		}),
	}
}

func partitionsCreate(c *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "create",
		Short:   "Create spare partitions and start the next one if it is due",
		Example: "  postrider partitions create\n  postrider partitions create --rotate",
		Args:    args(cobra.NoArgs),
	}
	dryRun := cmd.Flags().Bool("dry-run", false, dryRunUsage)
	rotate := cmd.Flags().Bool("rotate", false, "start the next partition now, unless the active one is empty")
	cmd.Flags().Bool("yes", false, "accepted for scripts; create never asks for confirmation")
	cmd.RunE = c.partitionsRunE(func(ctx context.Context, cfg *store.Target, store retention.Table) error {
		o := partition.Options{Period: partition.Period(cfg.Retention.Sent), DryRun: *dryRun}
		if *rotate {
			o.Period = 0
		}
		return c.printMaintenance(maintainPartitions(ctx, cfg, o))
	})
	return cmd
}

func partitionsDrop(c *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drop",
		Short: "Drop the partitions whose events have all expired",
		Long: "Do the work of partitions create, then drop each closed partition in which every event is settled and\n" +
			"has outlived retention.sent or retention.dead. It is safe to interrupt, and to run beside relays.",
		Example: "  postrider partitions drop --set retention.sent=7d --dry-run\n  postrider partitions drop --set retention.sent=7d",
		Args:    args(cobra.NoArgs),
	}
	dryRun := cmd.Flags().Bool("dry-run", false, dryRunUsage)
	yes := cmd.Flags().Bool("yes", false, yesUsage)
	cmd.RunE = c.partitionsRunE(func(ctx context.Context, cfg *store.Target, store retention.Table) error {
		policy := retention.Policy{Sent: cfg.Retention.Sent, Dead: cfg.Retention.Dead}
		if policy.Sent == 0 {
			return diagnosis.Usage.New("retention.sent", "is not set").Say("set it; to list what a week's retention would drop, add --dry-run --set retention.sent=7d")
		}
		o, err := retention.PartitionOptions(ctx, store, policy, *dryRun || !*yes)
		if err != nil {
			return err
		}
		if cfg.Retention.Mode == "archive" {
			c.talk("retention.mode is archive, so only partitions that it has emptied are dropped")
			o.Expired = "FALSE"
		}
		r, err := maintainPartitions(ctx, cfg, o)
		if err != nil || *dryRun || *yes {
			return c.printMaintenance(r, err)
		}
		if len(r.Dropped) == 0 {
			o.Expired = ""
		} else if err := c.confirm(ctx, fmt.Sprintf("drop %s with %s", number(len(r.Dropped), "partition"), number(int(r.Rows), "row"))); err != nil {
			return err
		}
		o.DryRun = false
		done, err := maintainPartitions(ctx, cfg, o)
		if o.Expired == "" {
			done.Kept = r.Kept
		}
		return c.printMaintenance(done, err)
	})
	return cmd
}

func maintainPartitions(ctx context.Context, cfg *store.Target, o partition.Options) (partition.Result, error) {
	outbox, err := store.OpenPartitions(ctx, &cfg.Config)
	if err != nil {
		return partition.Result{}, err
	}
	defer outbox.Close()
	return outbox.Maintain(ctx, o)
}

// printMaintenance also shows what was done before an error.
func (c *cli) printMaintenance(r partition.Result, err error) error {
	if errors.Is(err, partition.ErrBusy) {
		err = fmt.Errorf("%w; try again later", err)
	}
	if len(r.Created)+len(r.Dropped) == 0 && r.Activated == "" {
		if err != nil {
			return err
		}
		c.talk("no partition is due for a change")
	}
	create, activate, drop := "created", "activated", "dropped"
	if r.DryRun {
		create, activate, drop = "would create", "would activate", "would drop"
	}
	return errors.Join(err, c.print(r, func(t *table) {
		for _, name := range r.Created {
			t.row(create, name)
		}
		if r.Activated != "" {
			t.row(activate, r.Activated)
		}
		for _, p := range r.Dropped {
			t.row(drop, p.Name, partitionPeriod(p), number(int(p.Rows), "row"))
		}
		for _, p := range r.Kept {
			t.row("kept", p.Name, partitionPeriod(p.Partition), p.Reason)
		}
	}))
}

func partitionPeriod(p partition.Partition) string {
	if p.First == nil || p.Last == nil {
		return "empty"
	}
	return p.First.Format(time.DateTime) + " to " + p.Last.Format(time.DateTime)
}
