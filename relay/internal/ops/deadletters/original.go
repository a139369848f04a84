package deadletters

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/replaytime"
	"github.com/postrider/postrider/internal/inbox/consumerlink"
	"github.com/postrider/postrider/internal/kafka/copytopic"
)

// Original says where a consumer has read an event, and under which id it has parked it.
type Original struct {
	EventID   string
	Topic     string
	Partition int32
	Offset    int64
}

// positionID is the id of an event that has none of its own.
func (o Original) positionID() string {
	id, _ := inbox.IDSource{Headers: []string{}, Path: "-", Missing: inbox.IDFromPosition}.
		ID(inbox.Record{Topic: o.Topic, Partition: o.Partition, Offset: o.Offset})
	return id
}

// is reports whether the record at the event's offset has its id. A recreated or truncated topic has another event there.
func (o Original) is(rec *kgo.Record) bool {
	known := consumerlink.Identify(rec)
	return o.EventID == known.ID || o.EventID == known.BareID || known.ID == "" && o.EventID == o.positionID()
}

// asLetter gives an event's record the headers that a replay takes from its dead letter.
func (o Original) asLetter(group string, rec *kgo.Record) *kgo.Record {
	letter := *rec
	letter.Headers = slices.DeleteFunc(slices.Clone(rec.Headers), func(h kgo.RecordHeader) bool {
		return strings.HasPrefix(h.Key, deadPrefix) || strings.HasPrefix(h.Key, copytopic.OriginPrefix)
	})
	for _, h := range [][2]string{
		{consumer.HeaderGroup, group}, {consumer.HeaderTopic, o.Topic}, {consumer.HeaderPartition, fmt.Sprint(o.Partition)},
		{consumer.HeaderOffset, fmt.Sprint(o.Offset)}, {consumer.HeaderEventID, o.EventID},
		{copytopic.HeaderTime, originTime(rec).UTC().Format("2006-01-02T15:04:05.000Z07:00")},
	} {
		letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: h[0], Value: []byte(h[1])})
	}
	return &letter
}

// originTime is the time that a consumer compares with its inbox's horizon.
func originTime(rec *kgo.Record) time.Time {
	at := rec.Timestamp
	for _, h := range rec.Headers {
		at = replaytime.Earliest(at, h.Key, h.Value)
	}
	return at
}

// maxStride is how many offsets are read over, rather than fetching again.
const maxStride = 1000

// readOriginals calls each for the events whose offsets still have a record. The record's memory must not be kept.
func (t *Topic) readOriginals(ctx context.Context, events []Original, each func(Original, *kgo.Record)) error {
	type place struct {
		topic     string
		partition int32
	}
	wanted := map[place]map[int64][]Original{}
	for _, o := range events {
		at := place{o.Topic, o.Partition}
		if wanted[at] == nil {
			wanted[at] = map[int64][]Original{}
		}
		wanted[at][o.Offset] = append(wanted[at][o.Offset], o)
	}
	for at, byOffset := range wanted {
		var spans []extent
		for _, offset := range slices.Sorted(maps.Keys(byOffset)) {
			if n := len(spans); n > 0 && offset-spans[n-1].To <= maxStride {
				spans[n-1].To = offset + 1
			} else {
				spans = append(spans, extent{From: offset, To: offset + 1})
			}
		}
		err := t.readEvents(ctx, at.topic, at.partition, spans, func(rec *kgo.Record) error {
			for _, o := range byOffset[rec.Offset] {
				each(o, rec)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// readEvents reads what is left of some spans of an event topic's partition. Only a deleted topic counts as empty.
func (t *Topic) readEvents(ctx context.Context, topic string, partition int32, spans []extent, each func(*kgo.Record) error) error {
	r, err := newReader(ctx, t.c, topic)
	var parts map[int32]extent
	if err == nil {
		parts, err = r.Committed(ctx)
	}
	for i := 0; i < len(spans) && err == nil; i++ {
		held := parts[partition]
		err = r.Read(ctx, partition, extent{From: max(spans[i].From, held.From), To: min(spans[i].To, held.To)}, each)
	}
	switch {
	case isDeleted(err) && len(r.Leaders) == 0:
		return nil
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return diagnosis.Permission.New("topic "+topic,
			"may still have the event, but this user is not authorized to read it").Wrap(err).Say("grant Read on it")
	}
	return err
}

func isDeleted(err error) bool { return errors.Is(err, kerr.UnknownTopicOrPartition) }
