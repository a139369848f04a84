// Package gaps finds the records that Kafka has deleted before a consumer's database had them, and accepts their loss.
package gaps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/internal/offsetmeta"
	"github.com/postrider/postrider/internal/position"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// Gap is a range of deleted offsets. It may have held only markers and aborted records. Its JSON form is public.
type Gap struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	First     int64  `json:"first_offset"`
	Last      int64  `json:"last_offset"`

	row   position.Row
	saved int64
}

// Group is a consumer group's positions in one database.
type Group struct {
	Table position.Table
	DB    position.Database
	Kafka *kadm.Client
}

// Find also returns the streams of rows whose topic Kafka does not show, because it is deleted or forbidden.
func (g Group) Find(ctx context.Context) (found []Gap, unseen []string, err error) {
	rows, err := g.Table.Read(ctx, g.DB)
	if err != nil && !db.NoTable(err) {
		return nil, nil, fmt.Errorf("read inbox_watermarks: %w", err)
	}
	if delete(rows, position.SinceRow); len(rows) == 0 {
		return nil, nil, &event.SetupError{Kind: event.SetupNotFound, Thing: "group " + g.Table.Group, Reason: "has no positions in this database",
			Fix: "set database.url to the consumer's database\nif the consumer has not run since its upgrade, start it first"}
	}
	topics, err := g.Kafka.ListTopics(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("list topics: %w", err)
	}
	committed, err := g.Kafka.FetchOffsets(ctx, g.Table.Group)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, nil, fmt.Errorf("read the offsets of group %s: %w", g.Table.Group, err)
	}
	streams := map[string]bool{}
	for row := range rows {
		streams[row.Stream] = true
	}
	remaining, found := maps.Clone(streams), []Gap{}
	for _, topic := range topics.Sorted() {
		if stream := position.RowOf(topic.Topic, topic.ID, 0).Stream; streams[stream] {
			delete(remaining, stream)
			more, err := g.inTopic(ctx, topic, rows, committed)
			if err != nil {
				return nil, nil, fmt.Errorf("read the offsets of topic %s: %w", topic.Topic, err)
			}
			found = append(found, more...)
		}
	}
	return found, slices.Sorted(maps.Keys(remaining)), nil
}

func (g Group) inTopic(ctx context.Context, topic kadm.TopicDetail, rows map[position.Row]int64, committed kadm.OffsetResponses) (found []Gap, err error) {
	starts, err := g.Kafka.ListStartOffsets(ctx, topic.Topic)
	ends, endsErr := g.Kafka.ListEndOffsets(ctx, topic.Topic)
	if err := cmp.Or(topic.Err, err, endsErr, starts.Error(), ends.Error()); err != nil {
		return nil, err
	}
	for _, p := range topic.Partitions.Sorted() {
		row := position.RowOf(topic.Topic, topic.ID, p.Partition)
		saved, exists := rows[row]
		if !exists {
			continue
		}
		facts := position.Facts{Offset: position.None, Row: saved, LogStart: starts[topic.Topic][p.Partition].Offset, LogEnd: ends[topic.Topic][p.Partition].Offset}
		if o, ok := committed.Lookup(topic.Topic, p.Partition); ok && o.Err == nil {
			facts.Offset, facts.Mark = o.At, offsetmeta.MarkOf(o.Metadata, o.At, topic.ID)
		}
		if _, reached := position.Start(facts); reached < facts.LogStart {
			found = append(found, Gap{topic.Topic, p.Partition, reached, facts.LogStart - 1, row, saved})
		}
	}
	return found, nil
}

// Accept raises the positions past these gaps, and past no records that have expired since Find.
func (g Group) Accept(ctx context.Context, found []Gap) error {
	rises := map[position.Row]position.Rise{}
	for _, gap := range found {
		rises[gap.row] = position.Rise{From: gap.saved, To: gap.Last + 1}
	}
	if err := g.Table.Raise(ctx, g.DB, rises); err != nil {
		return fmt.Errorf("update inbox_watermarks: %w", err)
	}
	rows, err := g.Table.Read(ctx, g.DB)
	if err == nil && slices.ContainsFunc(found, func(gap Gap) bool { return rows[gap.row] <= gap.Last }) {
		return &event.SetupError{Kind: event.SetupConflict, Thing: "inbox_watermarks", Reason: "was restored or emptied meanwhile", Fix: "run the command again"}
	}
	return err
}
