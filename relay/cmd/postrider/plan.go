package main

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/retention/capacity"
	"github.com/postrider/postrider/relay/internal/store"
)

var planDatabases = map[string]string{
	"postgres": "postgres", "postgresql": "postgres", "pg": "postgres",
	"mysql": "mysql", "mariadb": "mariadb", "sqlite": "sqlite", "sqlite3": "sqlite",
}

func planCommand(c *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "plan",
		Short: "Estimate table and Kafka size and recommend settings",
		Long: "Estimate rows and bytes a day, the size of the table, of MySQL's binlog and of Kafka, and Kafka transactions a second.\n" +
			"Recommend a retention mode, a source and partitions.\n" +
			"With --rate and --size, no configuration or server is needed.\n" +
			"If either is omitted, it is measured from the newest rows of the configured table.",
		Example: "  postrider plan --rate 2000/s --size 1KB --retention 7d\n  postrider plan -c postrider.yaml -o json",
		Args:    args(cobra.NoArgs),
	}
	var in capacity.Input
	quantities := []struct {
		name, value, usage string
		parse              func(string) (float64, error)
		into               *float64
	}{
		{"rate", "", "average event rate, such as 2000/s or 5M/day", capacity.ParseRate, &in.Rate},
		{"size", "", "average size of payload and headers, such as 1KB", capacity.ParseSize, &in.Size},
		{"retention", "", "how long sent rows are kept (default retention.sent, or 7d)", capacity.ParsePeriod, &in.Retention},
		{"kafka-retention", "7d", "how long Kafka keeps records", capacity.ParsePeriod, &in.KafkaRetention},
		{"consumer-rate", "500/s", "rate at which a consumer handles one partition", capacity.ParseRate, &in.ConsumerRate},
	}
	flags := cmd.Flags()
	for _, q := range quantities {
		flags.String(q.name, q.value, q.usage)
	}
	flags.IntVar(&in.Replicas, "replication-factor", 3, "Kafka replication factor")
	database := flags.String("database", "", "postgres, mysql, mariadb or sqlite (default from database.url, or postgres)")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		for _, q := range quantities {
			if text := flags.Lookup(q.name).Value.String(); text != "" {
				var err error
				if *q.into, err = q.parse(text); err != nil {
					return diagnosis.Usage.New("--"+q.name, "invalid value").Then(diagnosis.Message(err))
				}
			}
		}
		if in.Replicas < 1 {
			return diagnosis.Usage.New("--replication-factor", "must be at least 1")
		}
		if in.Database = planDatabases[strings.ToLower(*database)]; in.Database == "" && *database != "" {
			return diagnosis.Usage.New("--database", "unknown database").Say("use postgres, mysql, mariadb or sqlite")
		}
		loaded, err := c.load()
		if err != nil {
			return err
		}
		cfg := &loaded.Config
		scheme, _, _ := strings.Cut(cfg.DatabaseURL(), ":")
		in.Database = cmp.Or(in.Database, planDatabases[scheme], "postgres")
		in.Mapped, in.LogOnly = !cfg.Table().Own, cfg.LogOnly()
		in.Batching = capacity.Batching{ExactlyOnce: cfg.Relay.Delivery == config.ExactlyOnce, Interval: cfg.Relay.BatchInterval,
			Events: cfg.Relay.Batch, Bytes: float64(cfg.Relay.BatchBytes), Relays: min(cfg.Relay.MinActive, cfg.Relay.Lanes)}
		in.Changes = capacity.Changes{Claimed: cfg.Relay.Claim == event.ClaimRows, Marked: cfg.Relay.AfterSend == "mark",
			Deleted: cfg.Relay.AfterSend == "delete" || cfg.Retention.Mode != "partition"}
		in.Retention = cmp.Or(in.Retention, cfg.Retention.Sent.Seconds(), 7*86400)
		if in.Rate > 0 && flags.Changed("size") {
			return c.printPlan(in, nil)
		}
		if scheme == "" {
			return diagnosis.Usage.New("plan", "needs a rate and a size").Say("pass both, as in --rate 2000/s --size 1KB, or set database.url to measure them")
		}
		sample, err := sampleTable(cmd.Context(), c.target(cfg))
		switch {
		case err != nil:
			return because(cmd.Context(), err)
		case sample.Rows == 0:
			return diagnosis.Usage.New("plan", "the table has no rows to measure").Say("pass --rate and --size")
		case in.Rate == 0 && cfg.Table().AfterSend == "delete":
			return diagnosis.Usage.New("plan", "sent rows are deleted at once, so the table does not show the rate").Say("pass --rate")
		case in.Rate == 0 && sample.Seconds == 0:
			return diagnosis.Usage.New("plan", "the table has no creation times").Say("pass --rate, or set outbox.columns.created_at")
		case in.Rate == 0:
			in.Rate = sample.Rows / sample.Seconds
			c.talk("rate measured over the last %s (%s); pass --rate if that period is not typical", time.Duration(sample.Seconds)*time.Second, number(int(sample.Rows), "row"))
		}
		if !flags.Changed("size") {
			in.Size = sample.Size
			if in.Database == planDatabases[scheme] {
				in.RowBytes = sample.RowBytes()
			}
		}
		return c.printPlan(in, sample)
	}
	return cmd
}

func sampleTable(ctx context.Context, cfg *store.Target) (*capacity.Sample, error) {
	outbox, err := store.Open(ctx, cfg, store.Read)
	if err != nil {
		return nil, err
	}
	defer func() { _ = outbox.Close() }()
	live, err := outbox.Table(ctx)
	if err != nil {
		return nil, err
	}
	size, err := live.TableBytes(ctx)
	if err != nil {
		return nil, err
	}
	return capacity.Measure(ctx, live.SQL(), size)
}

func (c *cli) printPlan(in capacity.Input, sample *capacity.Sample) error {
	figures := capacity.Plan(in)
	formulas := map[string]string{}
	doc := map[string]any{"input": in, "sample": sample, "formulas": formulas}
	for _, f := range figures {
		doc[f.Key], formulas[f.Key] = f.Value, f.Formula
	}
	return c.print(doc, func(t *table) {
		t.header("ESTIMATE", "VALUE", "FORMULA")
		for _, f := range figures {
			if f.Key == "retention_mode" {
				t.row("")
				t.row("RECOMMENDATION")
			}
			t.row(f.Label, f.Text, f.Formula)
		}
	})
}
