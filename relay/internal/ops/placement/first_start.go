package placement

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
)

// These bound the search for topics among the newest rows.
const (
	topicRows = 10_000
	topicTime = 3 * time.Second
)

// Refuse fails if the default partitioner would move the keys of an outbox's topic, and another would not. It passes over the
// topics and rows that it cannot read.
func Refuse(ctx context.Context, cfg *store.Target, outbox store.Outbox, log *slog.Logger) error {
	if cfg.ChoosesPartitioner() || cfg.Record.Partition != "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, topicTime+sampleTime)
	defer cancel()
	page, _ := ops.BrowseRows(&cfg.Config, outbox)(ctx, event.Filter{Limit: topicRows}, sqlstore.Window{Rows: topicRows, Until: time.Now().Add(topicTime)})
	names := append(ops.ConfiguredTopics(&cfg.Config).Routed, ops.RoutedTopics(&cfg.Config, page.Rows)...)
	if len(names) == 0 {
		return nil
	}
	check := Check{Config: cfg, Rows: page.Rows, Report: preflight.NewReport()}
	err := cfg.Cluster.WithClient(ctx, func(client *kgo.Client) error {
		existing, err := kadm.NewClient(client).ListTopics(ctx) // Naming a topic could be a denied request.
		if err != nil {
			return err
		}
		var known []Topic
		for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
			known = append(known, Topic{Name: name, ID: existing[name].ID, Partitions: int32(len(existing[name].Partitions))})
		}
		return check.Run(ctx, client, known)
	})
	if err != nil {
		check.Skip(diagnosis.Message(err), preflight.MovingKeys)
	}
	for _, s := range check.Skipped {
		log.Info("the first start cannot tell whether keys would move to other partitions", "reason", s.Reason.String())
	}
	if len(check.Findings) == 0 {
		return nil
	}
	f := check.Findings[0]
	return diagnosis.Usage.New("record.partitioner", "is not set; "+f.Evidence.String()).Then(diagnosis.Join(f.Fix, "\n"))
}
