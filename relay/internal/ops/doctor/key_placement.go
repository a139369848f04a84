package doctor

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/broker/partitioner"
	"github.com/postrider/postrider/relay/internal/broker/topics"
	"github.com/postrider/postrider/relay/internal/ops"
)

const (
	idPartitioner = "order.partitioner"

	sampleTopics = 20
	sampleTime   = 15 * time.Second // for all topics
	// enoughKeys fit a partitioner by chance once in a million times, even with only two partitions.
	enoughKeys = 20

	fixMovingKeys = "keys that move keep their order if you stop the old producer and let consumers catch up before the relay starts"
)

type topicSample struct {
	takeoverTopic
	records []keyedRecord
}

// keyPlacement warns if the relay would send keys to other partitions than those that hold their records.
func (d *doctor) keyPlacement(ctx context.Context, client *kgo.Client, all []takeoverTopic) error {
	ctx, cancel := context.WithTimeout(ctx, ops.TimeLimit(sampleTime))
	defer cancel()
	all = slices.DeleteFunc(slices.Clone(all), func(t takeoverTopic) bool { return t.partitions < 2 || d.hasExplicitPartitions(t.name) })
	var names []string
	for _, t := range all {
		names = append(names, t.name)
	}
	denied, err := topics.Denied(ctx, client, kadm.OpRead, names) // Unlike a fetch, this is not a denied request.
	if err != nil {
		return err
	}
	if len(denied) > 0 {
		d.Skip("keys were not checked, because this user lacks Read on "+someOf(denied)+"; before a takeover, run doctor as a user who has it", idPartitioner)
	}
	var samples []topicSample
	var left []string
	for _, t := range all {
		switch {
		case slices.Contains(denied, t.name):
		case len(samples) == sampleTopics || ctx.Err() != nil:
			left = append(left, t.name)
		default:
			records, err := sampleKeys(ctx, d.Config.Cluster, t)
			if samples = append(samples, topicSample{t, records}); err != nil {
				d.Skip(fmt.Sprintf("the keys of topic %s were not fully checked: %v", t.name, err), idPartitioner)
			}
		}
	}
	if len(left) > 0 {
		d.Skip("the sample reached its limit before "+someOf(left)+"; "+nameTopic, idPartitioner)
	}
	for _, s := range samples {
		d.reportPlacement(s, samples)
	}
	return nil
}

func (d *doctor) hasExplicitPartitions(topic string) bool {
	router := d.Config.Router()
	explicit := false
	for _, route := range router.Routes {
		if route.Partition != nil {
			if pattern, _ := ops.TopicPattern(router, route); pattern.MatchString(topic) {
				return true
			}
			explicit = true
		}
	}
	return explicit && slices.ContainsFunc(d.seen, func(e relay.EventRow) bool { // The topic may be renamed, or a row's own.
		to, _ := router.Route(&e.Event)
		return to.Topic == topic && to.Partition != nil
	})
}

func (d *doctor) reportPlacement(s topicSample, all []topicSample) {
	ours := partitioner.Name(d.Config.Record.Partitioner)
	keys, moved := s.countKeys(func(keyedRecord) bool { return true }), s.movedBy(ours)
	if moved == 0 {
		return
	}
	evidence := fmt.Sprintf("topic %s: %s would send %d of %d sampled keys to another partition", s.name, ours, moved, keys)
	fitting := slices.DeleteFunc(slices.Clone(partitioner.All), func(name partitioner.Name) bool { return s.movedBy(name) > 0 })
	fix := "if a relay already publishes to this topic, keep the record.partitioner that it runs with, because changing it moves keys again\n" +
		"otherwise choose it by the old producer's client and settings\n" + fixMovingKeys
	switch {
	case len(fitting) == 0 && s.keysSinceMove(ours) >= enoughKeys:
		d.Note(idPartitioner, evidence+"; the newest records fit it, so those keys seem to have moved already; keep record.partitioner"+s.caveat())
		return
	case d.receiptsFit(s, ours) && !slices.ContainsFunc(fitting, func(other partitioner.Name) bool { return d.receiptsFit(s, other) }):
		d.Note(idPartitioner, evidence+"; this outbox's newest receipts fit it, so those keys may be another producer's; keep record.partitioner")
		return
	case len(fitting) == 0:
		evidence += "; no partitioner fits them all, as after adding partitions or changing the producer, or with a round-robin or custom partitioner"
	case keys < enoughKeys || len(fitting) > 1:
		evidence += "; these keys are too few to identify the partitioner"
	default:
		evidence += fmt.Sprintf("; %s fits them all", fitting[0])
		if others := s.conflicts(all, ours, fitting[0]); len(others) > 0 {
			evidence += ", but would move keys of " + someOf(others)
			fix = "record.partitioner applies to all of an outbox's topics, so no value keeps every key of these in place\n" + fixMovingKeys
		} else {
			fix = fmt.Sprintf("before the relay first publishes, set record.partitioner: %s\n"+
				"if it has already published, changing this moves keys again: first stop the relays and let consumers catch up", fitting[0])
		}
	}
	if s.assumed {
		fix = "check that this outbox's events go to this topic; if they do not, change nothing\n" + fix
	}
	d.Warn(idPartitioner, evidence+s.caveat(), fix)
}

// receiptsFit reports whether sampled rows record their partition in the topic, and a partitioner agrees with them all.
func (d *doctor) receiptsFit(s topicSample, name partitioner.Name) bool {
	sent := slices.DeleteFunc(d.route(d.seen), func(e routed) bool { return e.topic != s.name || e.key == "" || e.Receipt == nil })
	return len(sent) > 0 && !slices.ContainsFunc(sent, func(e routed) bool { return name.Of([]byte(e.key), s.partitions) != e.Receipt.Partition })
}

// conflicts returns the topics that a change of partitioner would make worse. An assumed topic cannot overrule a known one.
func (s topicSample) conflicts(all []topicSample, from, to partitioner.Name) (names []string) {
	for _, other := range all {
		fitsAnother := slices.ContainsFunc(partitioner.All, func(name partitioner.Name) bool { return other.movedBy(name) == 0 })
		if (s.assumed || !other.assumed) && other.movedBy(to) > 0 && (fitsAnother || other.keysSinceMove(from) >= enoughKeys) {
			names = append(names, other.name)
		}
	}
	return names
}

func (s topicSample) movedBy(name partitioner.Name) int {
	return s.countKeys(func(r keyedRecord) bool { return !slices.Contains(r.fits, name) })
}

// keysSinceMove counts the keys that were published after the last record that does not fit the partitioner.
func (s topicSample) keysSinceMove(name partitioner.Name) int {
	var last time.Time
	for _, r := range s.records {
		if !slices.Contains(r.fits, name) && r.time.After(last) {
			last = r.time
		}
	}
	return s.countKeys(func(r keyedRecord) bool { return r.time.After(last) })
}

func (s topicSample) countKeys(matches func(keyedRecord) bool) int {
	keys := map[[sha256.Size]byte]bool{}
	for _, r := range s.records {
		if matches(r) {
			keys[r.key] = true
		}
	}
	return len(keys)
}

func someOf(names []string) string {
	const shown = 5
	if len(names) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}
