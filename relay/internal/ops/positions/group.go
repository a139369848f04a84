// Package positions moves a consumer group's positions in its database, and its offsets with them.
package positions

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/position"
	"github.com/postrider/postrider/internal/position/offsetmeta"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// Group is what Kafka and one database had of a consumer group when Read was called.
type Group struct {
	table position.Table
	db    *sql.DB
	kafka *kadm.Client

	topics  kadm.TopicDetails
	offsets kadm.OffsetResponses
	rows    map[position.Row]int64
	since   int64
}

// partition is one of an event topic, with all that decides where a consumer starts it.
type partition struct {
	topic  kadm.TopicDetail
	number int32
	row    position.Row
	facts  position.Facts
}

// Read asks Kafka first: a consumer saves a position before it commits that offset.
func Read(ctx context.Context, pool *sql.DB, dialect outbox.Dialect, kafka *kadm.Client, name string) (g *Group, err error) {
	g = &Group{table: position.Table{Dialect: dialect, Name: "inbox_watermarks", Group: name}, db: pool, kafka: kafka}
	if g.topics, err = kafka.ListTopics(ctx); err != nil {
		return nil, fmt.Errorf("list topics: %w", err)
	}
	if g.offsets, err = kafka.FetchOffsets(ctx, name); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("read the offsets of group %s: %w", name, err)
	}
	if g.rows, err = g.table.Read(ctx, pool); db.NoTable(err) {
		return nil, diagnosis.NotFound.New("table inbox_watermarks", "is missing").
			Say("set database.url to the consumer's database\nif that is new, run ").Run("postrider schema apply --only inbox")
	} else if err != nil {
		return nil, fmt.Errorf("read inbox_watermarks: %w", err)
	}
	g.since = g.rows[position.SinceRow]
	delete(g.rows, position.SinceRow)
	return g, nil
}

// Topics returns those of the positions. It lists apart the ones that Kafka does not show, because they are deleted or forbidden.
func (g *Group) Topics() (topics, unseen []string) {
	streams := map[string]bool{}
	for row := range g.rows {
		streams[row.Stream] = true
	}
	remaining := maps.Clone(streams)
	for _, topic := range g.topics.Sorted() {
		if stream := position.RowOf(topic.Topic, topic.ID, 0).Stream; streams[stream] {
			topics = append(topics, topic.Topic)
			delete(remaining, stream)
		}
	}
	for _, stream := range slices.Sorted(maps.Keys(remaining)) {
		_, topic, _ := strings.Cut(stream, " ")
		unseen = append(unseen, topic)
	}
	return topics, unseen
}

func (g *Group) noPositions(fix string) error {
	return diagnosis.NotFound.New("group "+g.table.Group, "has no positions in this database").
		Say("set database.url to the consumer's database\n" + fix)
}

func (g *Group) partitions(ctx context.Context, topics []string) (all []partition, err error) {
	for _, name := range topics {
		topic, exists := g.topics[name]
		if !exists {
			return nil, diagnosis.NotFound.New("topic "+name, "does not exist, or this user may not describe it").
				Say("pass the topics that the group reads")
		}
		starts, err := g.kafka.ListStartOffsets(ctx, name)
		ends, endsErr := g.kafka.ListEndOffsets(ctx, name)
		if err := cmp.Or(topic.Err, err, endsErr, starts.Error(), ends.Error(), g.offsets.Error()); err != nil {
			return nil, fmt.Errorf("read the offsets of topic %s: %w", name, err)
		}
		for _, number := range slices.Sorted(maps.Keys(topic.Partitions)) {
			p := g.partition(topic, number)
			p.facts.LogStart, p.facts.LogEnd = starts[name][number].Offset, ends[name][number].Offset
			all = append(all, p)
		}
	}
	return all, nil
}

// partition lacks the log's bounds.
func (g *Group) partition(topic kadm.TopicDetail, number int32) partition {
	p := partition{topic, number, position.RowOf(topic.Topic, topic.ID, number), position.Facts{Offset: position.None, Row: position.None, Since: g.since}}
	if saved, exists := g.rows[p.row]; exists {
		p.facts.Row = saved
	}
	if o, exists := g.offsets.Lookup(topic.Topic, number); exists && o.Err == nil {
		report, _ := offsetmeta.Decode(o.Metadata)
		p.facts.Offset, p.facts.Mark, p.facts.Assigned = o.At, offsetmeta.MarkOf(o.Metadata, o.At, topic.ID), report.Assigned
	}
	return p
}

// RequireStopped fails while the group has members.
func (g *Group) RequireStopped(ctx context.Context) error {
	groups, err := g.kafka.ListGroups(ctx) // Unlike DescribeGroups, it knows the groups of both protocols.
	if err != nil {
		return fmt.Errorf("list groups: %w", err)
	}
	if state := groups[g.table.Group].State; state != "" && state != "Empty" && state != "Dead" {
		return g.hasMembers()
	}
	return nil
}

func (g *Group) hasMembers() error {
	return diagnosis.Conflict.New("group "+g.table.Group, "has members").
		Say("stop its consumers; one that was killed leaves the group within a minute")
}

// insert adds all rows or none. The first would let a waiting consumer start, which would take Kafka's offsets for the others.
func (g *Group) insert(ctx context.Context, rows map[position.Row]int64) error {
	tx, err := g.db.BeginTx(ctx, nil)
	if err == nil {
		defer func() { _ = tx.Rollback() }()
		if err = g.table.Insert(ctx, tx, rows); err == nil {
			return tx.Commit()
		}
	}
	return fmt.Errorf("insert into inbox_watermarks: %w", err)
}
