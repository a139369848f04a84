package main

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/relay/internal/ops/verify"
	"github.com/postrider/postrider/relay/internal/store"
)

// notOnACopy belongs in the help of each command that binds outbox.name to the configured database.
const notOnACopy = "Never run it on a copy, such as staging, that has production's outbox.name: the copy would replace production,\n" +
	"whose relays could not start. Give the copy its own outbox.name instead.\n"

func lanesCommand(c *cli) *cobra.Command {
	var yes, dryRun bool
	reset := &cobra.Command{
		Use:   "reset",
		Short: "Bind outbox.name to this database, change the lane count, or repair the control topic",
		Long: "Make the control topic and the consumer group of outbox.name match this configuration: its database, its\n" +
			"table and relay.lanes. Events that are in Kafka but not yet marked are marked first, so they are not sent again.\n" +
			"If a parked or companion table was dropped, this accepts the loss of its events; restore it instead if you can.\n\n" +
			notOnACopy + "All relays must be stopped. If the command is interrupted, run it again.",
		Example: "  postrider lanes reset -c postrider.yaml --dry-run\n  postrider lanes reset -c postrider.yaml --set relay.lanes=32",
		Args:    args(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return c.resetLanes(cmd.Context(), yes, dryRun) },
	}
	reset.Flags().BoolVar(&yes, "yes", false, yesUsage)
	reset.Flags().BoolVar(&dryRun, "dry-run", false, dryRunUsage)
	cmd := &cobra.Command{Use: "lanes", Short: "Manage the lanes that relays share", Example: reset.Example}
	cmd.AddCommand(reset)
	return cmd
}

func (c *cli) resetLanes(ctx context.Context, yes, dryRun bool) error {
	cfg, err := c.loadConfig(needKafka)
	if err != nil {
		return err
	}
	cfg = store.WithLanes(ctx, cfg)
	reset := func(locate store.Locator, dryRun bool) (store.LanesReset, error) {
		res, err := store.ResetLanes(ctx, cfg, c.logger(&cfg.Config), locate, dryRun)
		if err != nil {
			return res, because(ctx, err)
		}
		if dryRun && res.PreviousTable != "" && res.PreviousTable != res.Table {
			c.talk("warning: outbox.name is bound to %s; if that is another outbox, a reset locks out its relays and discards their progress",
				printable(res.PreviousTable))
		}
		if res.PreviousTable == "" && res.PreviousLanes == 0 {
			c.talk("warning: outbox.name %q is new to this Kafka cluster; if the relays use another name, repeat the command with --set outbox.name=NAME", res.Outbox)
		}
		return res, nil
	}
	if !yes && !dryRun {
		if isTerminal(c.in) {
			if _, err := reset(nil, true); err != nil { // The prompt shows no count, so it needs no search.
				return err
			}
		}
		if err := c.confirm(ctx, fmt.Sprintf("bind outbox %s to this database with %s", cfg.Outbox.Name, number(cfg.Relay.Lanes, "lane"))); err != nil {
			return err
		}
	}
	res, err := reset(verify.Locator(cfg), dryRun)
	if err != nil {
		return err
	}
	if res.Unreadable > 0 {
		c.talk("warning: some progress is unreadable; if a relay wrote it, the unmarked events that it listed will be sent again")
	}
	return c.print(res, func(t *table) {
		t.row("outbox", res.Outbox)
		t.row("table", res.Table)
		t.row("previous table", cmp.Or(res.PreviousTable, "none"))
		t.row("lanes", fmt.Sprintf("%d (previously %d)", res.Lanes, res.PreviousLanes))
		t.row("unreadable progress", res.Unreadable)
		if dryRun {
			t.row("dry run", number(res.Unmarked, "event")+" would be marked as sent; nothing was changed")
			return
		}
		t.row("marked as sent", res.Unmarked)
	})
}
