// Package copies finds the topics in which a consumer group keeps copies of records: its dead letters, retries and replays.
package copies

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/topicread"
	"github.com/postrider/postrider/relay/internal/ops"
)

// Topic is one that has nothing but the group's copies.
type Topic struct {
	Name   string
	IsDead bool
	Unread bool // The group has yet to read one of its records. It is false for the dead-letter topic.

	extents map[int32]topicread.Extent
}

var (
	errForeign = errors.New("another's record")
	errFound   = errors.New("an unread record")
)

// Find goes by the records, because a dead-letter or retry topic can have any name, and a dead-letter topic can be shared.
func Find(ctx context.Context, client *kgo.Client, group string) (found []Topic, err error) {
	admin := kadm.NewClient(client)
	offsets, err := admin.FetchOffsets(ctx, group)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("read the offsets of group %s: %w", group, err)
	}
	topics, err := admin.ListTopics(ctx)
	if err != nil {
		return nil, fmt.Errorf("list topics: %w", err)
	}
	dead := append(ops.AnnouncedTopics(offsets), group+".dead")
	for _, name := range topics.Names() {
		t := Topic{Name: name, IsDead: slices.Contains(dead, name)}
		named := t.IsDead || name == group+".replay" || strings.HasPrefix(name, group+".retry.")
		if !named && offsets[name] == nil {
			continue
		}
		records, err := t.inspect(ctx, client, group, offsets[name])
		switch {
		case errors.Is(err, errForeign), !named && errors.Is(err, kerr.TopicAuthorizationFailed):
		case err != nil:
			return nil, err
		case named || records > 0:
			found = append(found, t)
		}
	}
	return found, nil
}

func (t *Topic) inspect(ctx context.Context, client *kgo.Client, group string, offsets map[int32]kadm.OffsetResponse) (records int, err error) {
	reader, err := topicread.New(ctx, client, t.Name)
	if err == nil {
		t.extents, err = reader.Committed(ctx)
	}
	isReplay := t.Name == group+".replay" // It can hold a whole backfill, and is nobody else's.
	for _, partition := range slices.Sorted(maps.Keys(t.extents)) {
		extent := t.extents[partition]
		if isReplay {
			extent.From = max(extent.From, offsets[partition].At)
		}
		err = reader.Read(ctx, partition, extent, func(r *kgo.Record) error {
			isOwn := slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == consumer.HeaderGroup && string(h.Value) == group })
			if isAudit := t.IsDead && r.Key == nil && r.Value == nil; !isOwn && !isAudit && !isReplay {
				return errForeign
			}
			records++
			if t.Unread = t.Unread || !t.IsDead && r.Offset >= offsets[partition].At; isReplay {
				return errFound
			}
			return nil
		})
		if errors.Is(err, errFound) {
			return records, nil
		} else if err != nil {
			break
		}
	}
	return records, err
}

// Empty deletes the records that the topics had when they were found.
func Empty(ctx context.Context, client *kgo.Client, topics []Topic) error {
	for _, t := range topics {
		var ends kadm.Offsets
		for partition, extent := range t.extents {
			if extent.From < extent.To {
				ends.AddOffset(t.Name, partition, extent.To, -1)
			}
		}
		if len(ends) == 0 {
			continue
		}
		answers, err := kadm.NewClient(client).DeleteRecords(ctx, ends)
		if err = cmp.Or(err, answers.Error()); errors.Is(err, kerr.TopicAuthorizationFailed) {
			return diagnosis.Permission.New("topic "+t.Name, "this user may not delete its records").Wrap(err).Say("grant Delete on it")
		} else if err != nil {
			return fmt.Errorf("delete the records of topic %s: %w", t.Name, err)
		}
	}
	return nil
}
