package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/repartition"
	"github.com/postrider/postrider/relay/internal/store"
)

func topicsCommand(c *cli) *cobra.Command {
	var yes, dryRun bool
	sub := &cobra.Command{
		Use:   "adopt TOPIC",
		Short: "Spread keys over the partitions that a topic has gained",
		Long: "When a topic gains partitions, relays leave its keys where they are, so that they keep their order. This makes them\n" +
			"use all partitions, which moves most keys. Stop all relays, and let the consumers read to the end first.\n" +
			"The command asks unless it sees consumer groups on the topic, and all of them have.",
		Example: "  postrider topics adopt Order-events -c postrider.yaml --dry-run",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return because(cmd.Context(), c.adoptPartitions(cmd.Context(), args[0], yes, dryRun))
		},
	}
	sub.Flags().BoolVar(&yes, "yes", false, yesUsage)
	sub.Flags().BoolVar(&dryRun, "dry-run", false, dryRunUsage)
	cmd := &cobra.Command{Use: "topics", Short: "Manage the topics that events go to", Example: sub.Example}
	cmd.AddCommand(c.spanning(sub))
	return cmd
}

func (c *cli) adoptPartitions(ctx context.Context, topic string, yes, dryRun bool) error {
	cfg, err := c.loadConfig(needKafka)
	if err != nil {
		return err
	}
	plan, err := repartition.Survey(ctx, cfg, topic)
	if err == nil && plan.Moves() && !dryRun {
		plan, err = c.adoptAlone(ctx, cfg, topic, yes)
	}
	if err != nil {
		return err
	}
	if risk := plan.Risk(); plan.Moves() && risk != "" {
		c.talk("warning: %s, so a key's later events may overtake its earlier ones", printable(risk))
	}
	if plan.Moves() {
		c.talk("a group that reads the topic's older records again, as a new, rewound or restored one does, may get a moved key's events out of order")
	}
	return c.print(struct {
		*repartition.Plan
		DryRun bool `json:"dry_run"`
	}{plan, dryRun}, func(t *table) { printAdoption(t, plan, cfg.Outbox.Name, dryRun) })
}

// adoptAlone surveys the groups again once no relay can publish.
func (c *cli) adoptAlone(ctx context.Context, cfg *store.Target, topic string, yes bool) (*repartition.Plan, error) {
	outbox, err := store.ExcludeRelays(ctx, store.WithLanes(ctx, cfg), "topics adopt")
	if err != nil {
		return nil, err
	}
	defer func() { _ = outbox.Close() }()
	plan, err := repartition.Survey(ctx, cfg, topic)
	if err != nil || !plan.Moves() {
		return plan, err
	}
	if risk := plan.Risk(); risk != "" && !yes {
		if err := c.confirm(ctx, fmt.Sprintf("move the keys of topic %s, although %s", topic, printable(risk))); err != nil {
			return nil, err
		}
	}
	audit := ops.Audit{Actor: whoami(), Table: cfg.Table().Name, BestEffort: true}
	selection := ops.AuditSelection{Filters: map[string]string{"topic": topic, "partitions": fmt.Sprint(plan.Partitions)}, EventIDs: []string{}}
	_, err = ops.Audited(ctx, outbox.Queue().SQL(), audit, "adopt-partitions", selection, func(text string) { c.talk("warning: %s", printable(text)) },
		func() (int64, error) { return 0, plan.Apply(ctx, cfg) })
	return plan, err
}

func printAdoption(t *table, plan *repartition.Plan, outbox string, dryRun bool) {
	for _, g := range plan.Groups {
		if g.Unread == 0 {
			t.row("group " + g.Name + " has read to the end")
		} else {
			t.row(fmt.Sprintf("group %s has %s left to read", g.Name, number(int(g.Unread), "offset")))
		}
	}
	change := fmt.Sprintf(" the keys of %s over %d partitions instead of %d", plan.Topic, plan.Partitions, plan.Previous)
	switch {
	case plan.Previous == 0:
		t.row(fmt.Sprintf("nothing to adopt: outbox %s has no record of publishing to %s", outbox, plan.Topic))
	case !plan.Moves():
		t.row(fmt.Sprintf("nothing to adopt: the keys of %s already use its %s", plan.Topic, number(int(plan.Partitions), "partition")))
	case dryRun:
		t.row("relays would spread" + change)
	default:
		t.row("relays will spread" + change)
	}
}
