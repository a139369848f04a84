package waits

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/position/offsetmeta"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	// stepTimeout bounds each step of a survey, so that a silent broker cannot hide what consumers have reported.
	// Declared groups have more time, because an alert depends on them.
	stepTimeout, declaredStepTimeout = 3 * time.Second, 15 * time.Second
	// listAfter is above the 30 seconds between the commits of Kafka Streams.
	listAfter = 40 * time.Second
	// MaxMarkers is the largest lag that may consist of transaction markers alone.
	MaxMarkers = 32
)

// survey is one look at the groups' offsets.
type survey struct {
	*Watcher
	*lookups
	own       ops.Topics
	now       time.Time
	listAfter time.Duration
	waits     []Wait
	declared  []*Declared

	checks, counts []task.Task        // Later steps do these, because they read records.
	sampled        map[[2]string]bool // A record was dated for each of these groups and topics.
}

func (w *Watcher) survey(ctx context.Context, client *kgo.Client, groups []ops.ConsumerGroup, own ops.Topics, now time.Time) *survey {
	w.unread.forget(now)
	maxDelay := w.MaxDelay()
	s := &survey{Watcher: w, lookups: newLookups(client, w.Groups), own: own, now: now, listAfter: min(listAfter, maxDelay),
		waits: []Wait{}, sampled: map[[2]string]bool{}}
	step := func(timeout time.Duration, n int, each func(context.Context, int)) {
		ctx, cancel := context.WithTimeout(ctx, ops.TimeLimit(timeout))
		defer cancel()
		for i := range n {
			each(ctx, i)
		}
	}
	read := func(declared bool, timeout time.Duration) {
		s.checks = nil
		step(timeout, len(groups), func(ctx context.Context, i int) {
			if w.declares(groups[i].Name) == declared {
				s.readGroup(ctx, groups[i])
			}
		})
		step(timeout, len(s.checks), func(ctx context.Context, i int) { s.checks[i](ctx) })
	}
	read(true, declaredStepTimeout)
	read(false, stepTimeout)
	s.decide(maxDelay) // If time runs out, the first waits have their details.
	step(stepTimeout, len(s.waits), func(ctx context.Context, i int) { s.addRecord(ctx, &s.waits[i]) })
	s.decide(maxDelay)
	step(declaredStepTimeout, len(s.counts), func(ctx context.Context, i int) { s.counts[i](ctx) })
	for _, d := range s.declared { // A lower bound is worth reporting only if it is too high already.
		maps.DeleteFunc(d.Delays, func(topic string, delay float64) bool { return d.unknown[topic] && delay <= maxDelay.Seconds() })
	}
	return s
}

// decide applies the verdicts, leaves out ordinary lag, and sorts the rest.
func (s *survey) decide(maxDelay time.Duration) {
	for i := range s.waits {
		w := &s.waits[i]
		if w.Verdict = verdict(*w, maxDelay); w.watched != nil {
			w.watched.Delays[w.Topic] = max(w.watched.Delays[w.Topic], w.Delay.Round(time.Millisecond).Seconds())
		}
	}
	s.waits = slices.DeleteFunc(s.waits, func(w Wait) bool { return w.ordinary && !w.Problem })
	slices.SortFunc(s.waits, compare)
}

func (s *survey) readGroup(ctx context.Context, g ops.ConsumerGroup) {
	d := &Declared{}
	if s.declares(g.Name) {
		d = s.watch(ctx, &g)
	} else {
		s.failed(g.Err)
	}
	for topic := range g.Offsets {
		at := Wait{Group: g.Name, Topic: topic}
		if _, watched := d.Delays[topic]; watched {
			at.watched = d
		}
		s.readReports(ctx, g, at)
	}
}

// readReports adds what a group says about the partitions of one topic.
func (s *survey) readReports(ctx context.Context, g ops.ConsumerGroup, topic Wait) {
	reports, ours := map[int32]offsetmeta.Partition{}, map[int32]bool{}
	for _, o := range g.Offsets[topic.Topic] {
		var r offsetmeta.Report
		if r, ours[o.Partition] = offsetmeta.Decode(o.Metadata); s.now.Sub(r.At).Abs() < offsetmeta.Lifetime && !s.members(ctx, g.Name).none {
			for _, p := range r.Partitions {
				reports[p.Number] = p
			}
		}
	}
	for _, o := range g.Offsets[topic.Topic] {
		at := topic
		at.Partition, at.Offset, at.ours = o.Partition, o.At, ours[o.Partition]
		p, reported := reports[o.Partition]
		switch {
		case o.Err != nil || o.At < 0:
			s.failedAt(at, o.Err)
		case s.addEvents(at, p, g.Topics), !slices.Contains(g.Topics, at.Topic):
		case !p.PausedAt.IsZero():
			at.Kind, at.Since = Paused, p.PausedAt
			s.waits = append(s.waits, at)
		case !reported || at.watched != nil:
			at.ordinary = reported // The consumer says that it is working through a backlog.
			s.checks = append(s.checks, func(ctx context.Context) { s.checkOffset(ctx, at) })
		}
	}
}

func (s *survey) addEvents(at Wait, p offsetmeta.Partition, topics []string) (added bool) {
	unlisted, dated := max(0, p.Keys-len(p.Events)), false
	for _, e := range p.Events {
		if e.Offset < at.Offset || !slices.Contains(topics, cmp.Or(e.Origin, at.Topic)) { // An offset can be newer than its report.
			continue
		}
		w := at
		w.Offset, w.Origin, w.EventID, w.EventType, w.Behind = e.Offset, e.Origin, unquote(e.ID), e.Type, e.Behind
		w.Kind, w.SQLState, w.Since, w.Attempts, w.NextTry, w.overdue = e.Kind, e.SQLState, e.Since, e.Attempts, e.Next, e.Overdue
		w.Class, w.Place = offsetmeta.CodeName(e.Class), offsetmeta.CodeName(e.Place)
		w.MoreKeys, unlisted, added = unlisted, 0, true
		if i := len(s.waits); w.watched != nil && !dated && !w.intended() { // The later events are younger.
			dated, s.checks = true, append(s.checks, func(ctx context.Context) { s.date(ctx, &s.waits[i]) })
		}
		s.waits = append(s.waits, w)
	}
	return added
}

// checkOffset adds a partition for which no event is reported, if its offset is lost or has an unread record after it.
func (s *survey) checkOffset(ctx context.Context, w Wait) {
	// Other clients stop before a transaction marker, so an offset below the start does not show that they have lost anything.
	lost := w.ours && !w.ordinary && w.Offset < s.topic(ctx, w.Topic).extents[w.Partition].From
	switch since := s.date(ctx, &w); {
	case lost:
		w.Kind, w.Expiring = OffsetLost, true
	case since.IsZero():
		return
	default:
		w.Kind, w.Since, w.ordinary = Stalled, since.UTC(), w.ordinary || s.now.Sub(since) < s.listAfter
	}
	if w.ordinary && w.watched == nil {
		return
	}
	if m := s.members(ctx, w.Group); m.mayRead(w.Topic) {
		if m.none && !lost { // Batch jobs and clients that assign partitions themselves have none either.
			w.Kind = NoMembers
		}
		s.waits = append(s.waits, w)
	}
}

// date sets the age of the first record from a wait's offset on, and returns its time. That is zero if nothing waits, or
// if it is known to be recent.
func (s *survey) date(ctx context.Context, w *Wait) (since time.Time) {
	extent := s.topic(ctx, w.Topic).extents[w.Partition]
	lag := extent.To - max(w.Offset, extent.From)
	if lag <= 0 {
		s.unread.clear(*w)
		return since
	}
	// A group that keeps up has unread records in most partitions. One of them is enough to show its delay.
	history, topic := s.unread.see(*w, extent.To, s.now), [2]string{w.Group, w.Topic}
	if s.now.Sub(history.passed.at) < s.listAfter && (w.watched == nil || s.sampled[topic]) {
		return since
	}
	r, err := s.first(ctx, *w)
	switch s.failedAt(*w, err); {
	case ops.Refused(err) && (w.ours || lag > MaxMarkers): // Only watching can tell.
		return history.firstSeen(w.Offset)
	case err != nil:
		return since
	case r == nil || r.isCopy(w.Group): // A copy waits in its retry topic on purpose.
		s.unread.clear(*w)
		return since
	}
	since, s.sampled[topic] = history.firstSeen(r.offset), true
	w.age = s.now.Sub(since)
	if s.cfg.Record.Timestamp == "" {
		w.age = max(w.age, s.now.Sub(r.written))
	} else if history.passed.at.IsZero() && r.written.Before(since) { // A first look has no better time to list it by.
		return r.written
	}
	return s.now.Add(-w.age)
}

func (s *survey) failedAt(w Wait, err error) {
	if s.failed(err); err != nil && w.watched != nil {
		w.watched.failTopic(w.Topic, err)
	}
}

// addRecord adds what only the record and its topic know. Both need ACLs that are optional.
func (s *survey) addRecord(ctx context.Context, w *Wait) {
	if w.Kind == OffsetLost {
		return
	}
	if w.ours && w.Offset < s.topic(ctx, w.Topic).extents[w.Partition].From {
		w.Gone, w.Expiring = true, true
		return
	}
	r, _ := s.first(ctx, *w)
	if r == nil || r.offset != w.Offset && !w.WholePartition() { // Compaction may have removed it.
		return
	}
	w.Offset, w.OriginOffset, w.Key, w.written = r.offset, r.originOffset, r.key, r.written
	if !w.WholePartition() && s.cfg.Record.Timestamp == "" && r.written.Before(w.Since) { // A consumer starts counting again after a restart.
		w.Since = r.written
	}
	w.Skipped = r.skipped && !w.WholePartition()
	w.EventID, w.EventType = cmp.Or(w.EventID, r.id), cmp.Or(w.EventType, r.eventType)
	if kept := s.retention(ctx, w.Topic); kept > 0 {
		w.Expires, w.Expiring = r.written.Add(kept), w.ours && s.now.Sub(r.written) > kept/2
	}
}
