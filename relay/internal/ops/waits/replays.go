package waits

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/kafka/copytopic"
	"github.com/postrider/postrider/internal/position/offsetmeta"
	"github.com/postrider/postrider/relay/internal/kafka/topicread"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
)

const (
	// maxUnread bounds the records that are held for one group.
	maxUnread = 50_000
	// backfillPause is how long a backfill counts as running after its group has read all that it sent.
	backfillPause = time.Minute
)

// Replays is what a group has not committed in its replay topic. Its JSON form is public.
type Replays struct {
	Group       string    `json:"group"`
	Unapplied   int       `json:"unapplied"`
	Unconfirmed int       `json:"unconfirmed"`
	Since       time.Time `json:"since,omitzero"` // When the oldest of those was replayed.
	NoMembers   bool      `json:"no_members"`

	Backfill       bool `json:"backfill"`
	BackfillUnread int  `json:"backfill_unread"`

	Records []Replay `json:"-"` // Discards are among them, but backfilled records are not.
	Partial bool     `json:"-"` // Some records were not read, or expired before the group had read them.
}

// Replay is a record that an operator's replay or discard has written.
type Replay struct {
	EventID string
	By      string
	At      time.Time
	Discard bool
	// Unconfirmed means that another key holds the partition's offset back, so the group may be done with the record.
	Unconfirmed bool

	of          string // It is TOPIC-PARTITION-OFFSET of the dead letter.
	origin, key string
	partition   int32
	offset      int64
	backfilled  bool
}

// IsOf reports whether the record was written for the dead letter at a position.
func (r Replay) IsOf(letter deadletters.Position) bool {
	return strings.HasSuffix(r.of, fmt.Sprintf("-%d-%d", letter.Partition, letter.Offset))
}

// unreadReplays are the records in some extents of a replay topic.
type unreadReplays struct {
	topicID [16]byte
	extents map[int32]topicread.Extent
	records []Replay
	used    time.Time
}

// Pending reports whether the group has replays or a backfill to work through.
func (r Replays) Pending() bool { return r.Unapplied+r.Unconfirmed > 0 || r.Backfill }

// Replays finds the records from a group's Topics that wait in its replay topic. A backfill that is between two batches
// is looked for only if the group has a gap. With an error, the result is partial.
func (w *Watcher) Replays(ctx context.Context, client *kgo.Client, g ops.ConsumerGroup, hasGap bool) (found Replays, err error) {
	found.Group = g.Name
	l, name := newLookups(client, w.Groups), g.Name+".replay"
	t := l.topic(ctx, name)
	if found.Partial = t.err != nil; ops.NoTopic(t.err) { // Nothing was replayed, or the topic has been deleted since.
		return found, nil
	} else if t.err != nil {
		return found, t.err
	}
	unread := map[int32]topicread.Extent{}
	for partition, extent := range t.extents {
		committed := max(0, g.Offsets[name][partition].At)
		found.Partial = found.Partial || extent.From > committed+1 // Other clients stop before a transaction marker.
		if extent.From = max(extent.From, committed); extent.From < extent.To {
			unread[partition] = extent
		}
	}
	records, err := w.readReplays(ctx, t.reader, g.Name, unread)
	found.Partial = found.Partial || err != nil
	found.NoMembers = len(records) > 0 && l.members(ctx, g.Name).none
	waiting := map[int32][]string{}
	if !found.NoMembers {
		waiting = waitingKeys(g, records)
	}
	for _, r := range records {
		if slices.Contains(g.Topics, r.origin) {
			r.Unconfirmed = len(waiting[r.partition]) > 0 && !slices.Contains(waiting[r.partition], r.key)
			found.add(r)
		}
	}
	if hasGap && !found.Backfill && err == nil {
		found.Backfill, err = w.backfilledLately(ctx, t, g)
	}
	return found, err
}

func (r *Replays) add(record Replay) {
	if record.backfilled {
		r.Backfill = true
		r.BackfillUnread++
		return
	}
	switch r.Records = append(r.Records, record); {
	case record.Discard: // Other clients need not read it.
		return
	case record.Unconfirmed:
		r.Unconfirmed++
	default:
		r.Unapplied++
	}
	if r.Since.IsZero() || record.At.Before(r.Since) {
		r.Since = record.At
	}
}

// waitingKeys returns, by partition, the keys of the records at which the consumer says that it waits.
func waitingKeys(g ops.ConsumerGroup, records []Replay) map[int32][]string {
	reported, keys := map[[2]int64]bool{}, map[int32][]string{}
	for _, o := range g.Offsets[g.Name+".replay"] {
		if report, _ := offsetmeta.Decode(o.Metadata); time.Since(report.At).Abs() < offsetmeta.Lifetime {
			for _, p := range report.Partitions {
				for _, e := range p.Events {
					reported[[2]int64{int64(p.Number), e.Offset}] = true
				}
			}
		}
	}
	for _, r := range records {
		if reported[[2]int64{int64(r.partition), r.offset}] {
			keys[r.partition] = append(keys[r.partition], r.key)
		}
	}
	return keys
}

var errTooManyReplays = errors.New("too many unread records in the replay topic")

// readReplays reads again only if the extents have changed, since a stopped consumer can leave them for days.
func (w *Watcher) readReplays(ctx context.Context, reader *topicread.Reader, group string, extents map[int32]topicread.Extent) ([]Replay, error) {
	w.mu.Lock()
	maps.DeleteFunc(w.replays, func(_ string, u unreadReplays) bool { return time.Since(u.used) > forgetAfter })
	unread := w.replays[group]
	w.mu.Unlock()
	if unread.topicID != reader.ID() || !maps.Equal(unread.extents, extents) {
		unread, reader.Bytes = unreadReplays{topicID: reader.ID(), extents: extents}, 1<<20
		for partition, extent := range extents {
			err := w.Groups.Try(ops.ReadTopic, reader.Topic, func() error {
				return reader.Read(ctx, partition, extent, func(record *kgo.Record) error {
					if len(unread.records) == maxUnread {
						return errTooManyReplays
					}
					unread.records = append(unread.records, replayOf(record))
					return nil
				})
			})
			if err != nil {
				return unread.records, err
			}
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	unread.used = time.Now()
	w.replays[group] = unread
	return unread.records, nil
}

func replayOf(record *kgo.Record) Replay {
	r := Replay{At: record.Timestamp.UTC(), key: inbox.KeyText(record.Key), partition: record.Partition, offset: record.Offset}
	for _, h := range record.Headers {
		switch h.Key {
		case consumer.HeaderEventID:
			r.EventID = string(h.Value)
		case consumer.HeaderTopic:
			r.origin = string(h.Value)
		case consumer.HeaderReplayOf:
			r.of = string(h.Value)
		case consumer.HeaderReplayBy:
			r.By = string(h.Value)
		case consumer.HeaderReplayDiscard:
			r.Discard = true
		case copytopic.HeaderBackfill:
			r.backfilled = true
		}
	}
	return r
}

// backfilledLately looks at each partition's last record. The marker of its transaction follows it.
func (w *Watcher) backfilledLately(ctx context.Context, t *topic, g ops.ConsumerGroup) (found bool, err error) {
	for partition, extent := range t.extents {
		extent.From = max(extent.From, extent.To-2)
		err = w.Groups.Try(ops.ReadTopic, t.reader.Topic, func() error {
			return t.reader.Read(ctx, partition, extent, func(record *kgo.Record) error {
				r := replayOf(record)
				found = r.backfilled && slices.Contains(g.Topics, r.origin) && time.Since(r.At) < backfillPause
				return nil
			})
		})
		if found || err != nil {
			break
		}
	}
	return found, err
}

// IsNew reports whether a group has offsets only in its replay topic, as during a new consumer's backfill. Only the
// records there say whose consumer it is.
func IsNew(g ops.ConsumerGroup) bool {
	return len(g.Offsets) == 1 && g.Offsets[g.Name+".replay"] != nil
}
