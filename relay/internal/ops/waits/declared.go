package waits

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/ops"
)

// Declared is the state of a group in consumers.groups. Its JSON form is public.
type Declared struct {
	Group       string             `json:"group"`
	Delays      map[string]float64 `json:"delay_seconds"`       // The key is a topic. Those that are unknown are left out.
	DeadLetters *int64             `json:"dead_letters"`        // It counts the open ones, and is nil if that is unknown.
	Unchecked   string             `json:"unchecked,omitempty"` // It gives the cause and the remedy if anything is unknown.
	Deleted     *Deleted           `json:"deleted,omitempty"`
	Cause       string             `json:"-"` // This and Fix are the two parts of Unchecked.
	Fix         diagnosis.Text     `json:"-"`

	unknown map[string]bool // Some partition of these topics could not be read.
}

var errNoOffsets = unchecked("it has no offsets on this outbox's topics",
	"check its name in consumers.groups, and that it has consumed an event; if its topic has had no recent events, name that topic in routes")

var errShareGroup = unchecked("it is a share group, whose progress the relay cannot read",
	"remove it from consumers.groups, and watch its lag with kafka-share-groups.sh --describe")

func unchecked(cause, step string) error {
	return &diagnosis.Diagnosis{Reason: cause, Lead: "\n", Fix: diagnosis.Say(step)}
}

// fail keeps the first cause. acl is the remedy if Kafka has refused.
func (d *Declared) fail(err error, acl string) {
	if ops.Refused(err) {
		err = unchecked(err.Error(), "grant this Kafka user "+acl)
	}
	if d.Unchecked == "" {
		d.Unchecked = err.Error()
		d.Cause, d.Fix = diagnosis.Split(err)
	}
}

func (d *Declared) failTopic(topic string, err error) {
	d.unknown[topic] = true
	d.fail(err, "Read on topic "+topic)
}

// OpenDeadLetters returns the sum for the declared groups.
func (l List) OpenDeadLetters() (n int64) {
	for _, d := range l.Declared {
		n += *cmp.Or(d.DeadLetters, new(int64))
	}
	return n
}

// Unchecked explains the first declared group that could not be checked, or returns "".
func (l List) Unchecked() string {
	failed := slices.DeleteFunc(slices.Clone(l.Declared), func(d *Declared) bool { return d.Unchecked == "" })
	switch len(failed) {
	case 0:
		return ""
	case 1:
		return fmt.Sprintf("group %q: %s", failed[0].Group, failed[0].Unchecked)
	}
	return fmt.Sprintf("%d groups, such as %q: %s", len(failed), failed[0].Group, failed[0].Unchecked)
}

// HasProblem reports whether any wait is one.
func (l List) HasProblem() bool {
	return slices.ContainsFunc(l.Waits, func(w Wait) bool { return w.Problem })
}

// watch chooses the topics on which a declared group's delay counts, and adds them to g with all their partitions.
func (s *survey) watch(ctx context.Context, g *ops.ConsumerGroup) *Declared {
	d := &Declared{Group: g.Name, Delays: map[string]float64{}, unknown: map[string]bool{}}
	s.declared = append(s.declared, d)
	if g.Err != nil {
		d.fail(fmt.Errorf("read its offsets: %w", g.Err), "Describe on the group, after checking its name in consumers.groups")
		return d
	}
	topics := s.ownTopics(*g)
	if len(topics) == 0 {
		cause := errNoOffsets
		if s.isShareGroup(ctx, g.Name) {
			cause = errShareGroup
		}
		d.fail(cause, "")
		return d
	}
	m := s.steady(g.Name, s.members(ctx, g.Name), union(topics, s.own.Known))
	s.groups[g.Name], g.Offsets = m, maps.Clone(g.Offsets)
	for _, topic := range s.own.Known {
		if len(m.assigned[topic]) > 0 && !slices.Contains(topics, topic) { // The group may be stuck at its very first record.
			topics = append(topics, topic)
		}
	}
	g.Topics = union(g.Topics, topics)
	for _, name := range topics {
		if !m.mayRead(name) {
			continue
		}
		d.Delays[name] = 0
		d.findDeleted(g.Offsets[name], s.topic(ctx, name).extents, m)
		if err := s.probe(ctx, name); err != nil {
			d.failTopic(name, err)
		}
		all := map[int32]kadm.OffsetResponse{}
		for partition, extent := range s.topic(ctx, name).extents {
			all[partition] = kadm.OffsetResponse{Offset: kadm.Offset{Topic: name, Partition: partition, At: extent.From}}
		}
		maps.Copy(all, g.Offsets[name])
		g.Offsets[name] = all
	}
	if len(d.Delays) == 0 {
		d.fail(unchecked("its members no longer read this outbox's topics", "start the consumer that does, or remove the group from consumers.groups"), "")
	}
	s.counts = append(s.counts, func(ctx context.Context) { s.countDeadLetters(ctx, d, g.Within(topics)) })
	return d
}

// ownTopics returns the outbox's topics on which a declared group has offsets. The user has said that there is one. So if
// the rows cannot show it, as after a restart with an empty table, those that fit a template count.
func (s *survey) ownTopics(g ops.ConsumerGroup) []string {
	g.Topics = slices.Sorted(maps.Keys(g.Offsets))
	var fitting []string
	if s.own.Partial && len(g.Within(s.own.Known).Topics) == 0 {
		fits := ops.FitsTemplate(s.cfg.Router())
		fitting = slices.DeleteFunc(slices.Clone(g.Topics), func(topic string) bool {
			return topic == g.Name+".replay" || strings.HasPrefix(topic, g.Name+".retry.") || !fits(topic)
		})
	}
	return g.Within(union(s.own.Known, s.assume(g.Name, fitting))).Topics
}

func (s *survey) countDeadLetters(ctx context.Context, d *Declared, g ops.ConsumerGroup) {
	counted, err := s.Groups.CountDeadLetters(ctx, s.client, g)
	if err != nil {
		d.fail(err, "Read on topic "+g.DeadLetterTopic()+", even if it does not exist")
		return
	}
	d.DeadLetters = new(int64)
	for topic, origin := range counted.Origins {
		if slices.Contains(g.Topics, topic) || slices.Contains(s.own.Known, topic) {
			*d.DeadLetters += origin.Open
		}
	}
}
