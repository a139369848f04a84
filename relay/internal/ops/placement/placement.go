// Package placement compares the partitions of the keys in a topic with those that the relay would choose.
package placement

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/kafka/facts"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/record/partitioner"
	"github.com/postrider/postrider/relay/internal/store"
)

const (
	sampleTopics = 20
	sampleTime   = 15 * time.Second // for all topics
	// enoughKeys fit a partitioner by chance once in a million times, even with only two partitions.
	enoughKeys = 20

	fixMovingKeys = "keys that move keep their order if you stop the old producer and let consumers catch up before the relay starts"
)

// NameTopic is the advice for a topic that was not checked.
var NameTopic = diagnosis.Say("to check a topic, run ").Run("postrider doctor --set topic=NAME")

// Topic is an existing topic whose consumers could notice a change of producer.
type Topic struct {
	Name       string
	ID         [16]byte
	Partitions int32
	Assumed    bool // It fits a template, but may be another outbox's.

	keyed int32 // The relay hashes keys over so many partitions.
}

// Caveat ends the evidence about a topic.
func (t Topic) Caveat() string {
	if t.Assumed {
		return "; the topic fits this outbox's template, but no row shows that it is this outbox's"
	}
	return ""
}

// Check is the comparison for one outbox.
type Check struct {
	*preflight.Report
	Config *store.Target
	Rows   []event.EventRow // a sample of the outbox
}

type topicSample struct {
	Topic
	records []keyedRecord
}

// Run reports keys that the relay would send to other partitions than those that hold their records. That is a finding if nobody
// has chosen the partitioner and another one fits a known topic, and otherwise a warning.
func (c Check) Run(ctx context.Context, client *kgo.Client, all []Topic) error {
	ctx, cancel := context.WithTimeout(ctx, ops.TimeLimit(sampleTime))
	defer cancel()
	all = slices.DeleteFunc(slices.Clone(all), func(t Topic) bool { return t.Partitions < 2 || c.hasExplicitPartitions(t.Name) })
	var names []string
	for _, t := range all {
		names = append(names, t.Name)
	}
	denied, err := topics.Denied(ctx, client, kadm.OpRead, names) // Unlike a fetch, this is not a denied request.
	if err != nil {
		return err
	}
	if len(denied) > 0 {
		c.Skip(diagnosis.Say("keys were not checked, because this user lacks Read on "+someOf(denied)+"; before a takeover, run doctor as a user who has it"), preflight.MovingKeys)
	}
	var samples []topicSample
	var left []string
	keyPartitions := store.KeyPartitions(ctx, c.Config)
	for _, t := range all {
		switch {
		case slices.Contains(denied, t.Name):
		case len(samples) == sampleTopics || ctx.Err() != nil:
			left = append(left, t.Name)
		default:
			t.keyed = keyPartitions(facts.Topic{Name: t.Name, ID: t.ID, Partitions: t.Partitions})
			records, err := sampleKeys(ctx, c.Config.Cluster, t)
			if samples = append(samples, topicSample{t, records}); err != nil {
				c.Skip(diagnosis.Say(fmt.Sprintf("the keys of topic %s were not fully checked: %v", t.Name, err)), preflight.MovingKeys)
			}
		}
	}
	if len(left) > 0 {
		c.Skip(diagnosis.Say("the sample reached its limit before "+someOf(left)+"; ").Then(NameTopic), preflight.MovingKeys)
	}
	for _, s := range samples {
		c.reportPlacement(s, samples)
	}
	return nil
}

func (c Check) hasExplicitPartitions(topic string) bool {
	router := c.Config.Router()
	explicit := false
	for _, route := range router.Routes {
		if route.Partition != nil {
			if pattern, _ := ops.TopicPattern(router, route); pattern.MatchString(topic) {
				return true
			}
			explicit = true
		}
	}
	return explicit && slices.ContainsFunc(c.Rows, func(e event.EventRow) bool { // The topic may be renamed, or a row's own.
		to, _ := router.Route(&e.Event)
		return to.Topic == topic && to.Partition != nil
	})
}

func (c Check) reportPlacement(s topicSample, all []topicSample) {
	ours := partitioner.Name(c.Config.Record.Partitioner)
	keys, moved := s.countKeys(func(keyedRecord) bool { return true }), s.movedBy(ours)
	if moved == 0 {
		return
	}
	evidence := fmt.Sprintf("topic %s: %s would send %d of %d sampled keys to another partition", s.Name, ours, moved, keys)
	fitting := slices.DeleteFunc(slices.Clone(partitioner.All), func(name partitioner.Name) bool { return s.movedBy(name) > 0 })
	fix := "if a relay already publishes to this topic, keep the record.partitioner that it runs with, because changing it moves keys again\n" +
		"otherwise choose record.partitioner by the old producer's client: crc32 (librdkafka), fnv1a (sarama) or murmur2 (Java)\n" + fixMovingKeys
	switch {
	case len(fitting) == 0 && s.keysSinceMove(ours) >= enoughKeys:
		c.Note(preflight.MovingKeys, diagnosis.Say(evidence+"; the newest records fit it, so those keys seem to have moved already; keep record.partitioner"+s.Caveat()))
		return
	case c.receiptsFit(s, ours) && !slices.ContainsFunc(fitting, func(other partitioner.Name) bool { return c.receiptsFit(s, other) }):
		c.Note(preflight.MovingKeys, diagnosis.Say(evidence+"; this outbox's newest receipts fit it, so those keys may be another producer's; keep record.partitioner"))
		return
	case len(fitting) == 0:
		evidence += "; no partitioner fits them all, as after adding partitions or changing the producer, or with a round-robin or custom partitioner"
	case keys < enoughKeys || len(fitting) > 1:
		evidence += fmt.Sprintf("; %s fits them, but these keys are too few to identify the partitioner", fitting[0])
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
	if s.Assumed {
		fix = "check that this outbox's events go to this topic; if they do not, change nothing\n" + fix
	}
	if len(fitting) == 0 || s.Assumed || c.Config.ChoosesPartitioner() {
		c.Warn(preflight.MovingKeys, evidence+s.Caveat(), diagnosis.Say(fix))
		return
	}
	c.Add(preflight.MovingKeys, evidence, diagnosis.Say(fmt.Sprintf("%s\nto let these keys move, or if a relay has published to this topic already, set record.partitioner: %s", fix, ours)))
}

// receiptsFit reports whether sampled rows record their partition in the topic, and a partitioner agrees with them all.
func (c Check) receiptsFit(s topicSample, name partitioner.Name) bool {
	router, fits := c.Config.Router(), false
	for _, e := range c.Rows {
		to, failure := router.Route(&e.Event)
		if failure != nil || e.Discarded || e.Receipt == nil || to.Topic != s.Name || to.Partition != nil || to.Key == nil || *to.Key == "" {
			continue
		}
		if fits = name.Of([]byte(*to.Key), s.keyed) == e.Receipt.Partition; !fits {
			break
		}
	}
	return fits
}

// conflicts returns the topics that a change of partitioner would make worse. An assumed topic cannot overrule a known one.
func (s topicSample) conflicts(all []topicSample, from, to partitioner.Name) (names []string) {
	for _, other := range all {
		fitsAnother := slices.ContainsFunc(partitioner.All, func(name partitioner.Name) bool { return other.movedBy(name) == 0 })
		if (s.Assumed || !other.Assumed) && other.movedBy(to) > 0 && (fitsAnother || other.keysSinceMove(from) >= enoughKeys) {
			names = append(names, other.Name)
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
