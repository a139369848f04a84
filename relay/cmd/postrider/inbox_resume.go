package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/postrider/postrider/internal/position"
	"github.com/postrider/postrider/relay/internal/ops/gaps"
	"github.com/postrider/postrider/relay/internal/source/store"
)

type inboxResume struct {
	group       string
	dryRun, yes bool
}

func inboxResumeCommand(c *cli) *cobra.Command {
	var r inboxResume
	cmd := &cobra.Command{
		Use:   "resume",
		Short: "Let a group go on after Kafka has deleted records that it had not read",
		Long: "Accept the loss, by moving the group's positions in the consumer's database to the oldest records that are left.\n" +
			"A consumer that waits continues by itself. One that has stopped must be started again.\n" +
			"If the outbox still has the lost events, publish them again with postrider events replay.",
		Example: "  postrider inbox resume --group points --dry-run",
		Args:    args(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return because(cmd.Context(), r.run(cmd.Context(), c)) },
	}
	cmd.Flags().StringVar(&r.group, "group", "", "consumer group (required)")
	cmd.Flags().BoolVar(&r.dryRun, "dry-run", false, dryRunUsage)
	cmd.Flags().BoolVar(&r.yes, "yes", false, yesUsage)
	return cmd
}

func (r *inboxResume) run(ctx context.Context, c *cli) error {
	if r.group == "" {
		return &usageError{thing: "--group", reason: "is required", next: "pass the consumer group"}
	}
	loaded, err := c.load(needDatabase, needKafka)
	if err != nil {
		return err
	}
	db, dialect, err := connectDatabase(ctx, loaded, store.ExistingFile)
	if err != nil {
		return err
	}
	defer db.Close()
	cluster := c.target(&loaded.Config).Linked(c.logger(&loaded.Config)).Cluster
	if err := cluster.Reach(ctx); err != nil {
		return err
	}
	client, err := cluster.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	group := gaps.Group{Table: position.Table{Dialect: dialect, Name: "inbox_watermarks", Group: r.group}, DB: db, Kafka: kadm.NewClient(client)}
	found, unseen, err := group.Find(ctx)
	if err != nil {
		return err
	}
	for _, stream := range unseen {
		_, topic, _ := strings.Cut(stream, " ")
		c.talk("warning: topic %s was not checked, because it is deleted or this user may not describe it", printable(topic))
	}
	if len(found) > 0 && !r.dryRun {
		if err := r.accept(ctx, c, group, found); err != nil {
			return err
		}
	}
	err = c.print(map[string]any{"group": r.group, "gaps": found, "dry_run": r.dryRun}, func(t *table) { drawGaps(t, found) })
	switch {
	case len(found) == 0:
		c.talk("Kafka has deleted nothing that group %s still needs", printable(r.group))
	case r.dryRun:
		c.talk("would give up these offsets")
	default:
		c.talk("gave up these offsets; to get their events from the outbox, see docs/runbook.md#when-a-consumers-offset-is-lost")
	}
	return err
}

func (r *inboxResume) accept(ctx context.Context, c *cli, group gaps.Group, found []gaps.Gap) error {
	if !r.yes {
		offsets := 0
		for _, gap := range found {
			offsets += int(gap.Last - gap.First + 1)
		}
		plan := fmt.Sprintf("give up %s in %s of group %s", number(offsets, "deleted offset"), number(len(found), "partition"), printable(r.group))
		if err := c.confirm(ctx, plan); err != nil {
			return err
		}
	}
	c.stopper.allow(changeGrace)
	return group.Accept(ctx, found)
}

func drawGaps(t *table, found []gaps.Gap) {
	t.header("TOPIC", "PARTITION", "FIRST OFFSET", "LAST OFFSET")
	for _, gap := range found {
		t.row(gap.Topic, gap.Partition, gap.First, gap.Last)
	}
}
