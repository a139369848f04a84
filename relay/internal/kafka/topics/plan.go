package topics

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/recordsize"
)

// keylessBatch is how many bytes of records without a key go to one partition before the next is chosen.
const keylessBatch = 64 << 10

// Partition names a partition of a topic.
type Partition struct {
	Topic  string
	Number int32
}

// Planner assigns the records of one write to partitions. It is for one goroutine.
type Planner struct {
	cache *Cache
	plans map[string]*Plan
	last  *Plan // Records of a topic tend to follow each other.
	holds Holds
}

// Plan is what a write knows of one topic.
type Plan struct {
	Info  *Info
	Limit Limit
	Index int // among the Planner's Topics

	keyed        int32  // Keys are hashed over so many partitions.
	busy         []bool // by partition
	keyless      int    // the partition that takes records without a key now, or -1
	keylessBytes int
	rechecked    bool
}

// Plan fetches the metadata that the records need, in one request. busy is called once for each partition of their
// topics, and keeps new records away from those whose earlier ones are not acknowledged yet.
func (c *Cache) Plan(ctx context.Context, recs []event.Record, busy func(Partition) bool) *Planner {
	p := &Planner{cache: c, plans: map[string]*Plan{}}
	var names []string
	for i := range recs {
		if _, seen := p.plans[recs[i].Topic]; !seen {
			p.plans[recs[i].Topic], names = nil, append(names, recs[i].Topic)
		}
	}
	found := c.Get(ctx, names)
	keys := c.keys(ctx, found)
	for _, t := range found {
		if client := c.conn.Stale(t.Name); client != nil && t.Failure == nil {
			c.conn.Replace(client, "topic "+t.Name+" was recreated")
		}
	}
	for i, t := range found {
		plan := &Plan{Info: t, Limit: c.Limit(t), Index: i, keyed: keys[i].Partitions, keyless: -1, busy: make([]bool, t.Partitions)}
		for n := range t.Partitions {
			plan.busy[n] = busy(Partition{t.Name, n})
		}
		// This must follow busy: a sender marks a deleted topic as stale before it frees the partition.
		if t.Failure == nil && c.conn.Stale(t.Name) != nil {
			plan.Info = &Info{Name: t.Name, fetchedAt: t.fetchedAt, Failure: &event.Failure{Class: event.ClassUnavailable,
				Code: kerr.UnknownTopicID.Message, Text: "topic " + t.Name + ": deleted and recreated; refreshing its metadata"}}
		}
		p.plans[t.Name] = plan
	}
	return p
}

// Topics returns the names of the write's topics, each at the Index of its Plan.
func (p *Planner) Topics() []string {
	names := make([]string, len(p.plans))
	for name, plan := range p.plans {
		names[plan.Index] = name
	}
	return names
}

// Place returns a record's partition, or why it cannot be sent. Call it for the records in order: once one has failed, the
// later ones with its key are held back.
func (p *Planner) Place(ctx context.Context, r *event.Record) (*Plan, int32, *event.Failure) {
	if p.last == nil || p.last.Info.Name != r.Topic {
		p.last = p.plans[r.Topic]
	}
	partition, failure := p.place(ctx, p.last, r)
	if p.holds.Has(r) && (failure == nil || !isOutage(failure)) {
		failure = conn.Held(r.Topic)
	}
	if failure != nil {
		p.holds.Add(r, failure)
	} else if !r.Timestamp.IsZero() {
		p.cache.warnIfBackdated(p.last.Info, r.Timestamp)
	}
	return p.last, partition, failure
}

// place prefers the partition that the record names, and then that of its key.
func (p *Planner) place(ctx context.Context, plan *Plan, r *event.Record) (int32, *event.Failure) {
	if plan.Info.Failure != nil {
		return 0, plan.Info.Failure
	}
	if failure := p.checkSize(ctx, plan, r); failure != nil {
		return 0, failure
	}
	switch {
	case r.Key == nil && plan.Info.compacted():
		return 0, &event.Failure{Class: event.ClassPermanent, Code: kerr.InvalidRecord.Message,
			Text: "topic " + r.Topic + ": the record has no key, and the topic is compacted (cleanup.policy)", Hint: diagnosis.Say("give the event a key, or route it to another topic")}
	case r.Partition != nil:
		n := *r.Partition
		if n >= plan.Info.Partitions {
			p.recheck(ctx, plan)
		}
		if count := plan.Info.Partitions; n < 0 || n >= count {
			return 0, &event.Failure{Class: event.ClassPermanent, Code: conn.CodePartitionOutOfRange,
				Text: fmt.Sprintf("topic %s: partition %d does not exist, the topic has %d (0 to %d)", r.Topic, n, count, count-1),
				Hint: diagnosis.Say("correct the route's partition, or add partitions; then run ").Run("postrider events retry EVENT_ID")}
		}
		return n, p.failIfBusy(plan, n)
	case r.Key != nil:
		n := p.cache.conn.Options.Partitioner.Of(r.Key, plan.keyed)
		return n, p.failIfBusy(plan, n)
	}
	return p.placeKeyless(plan, recordsize.Of(r))
}

// checkSize leaves the decision to the broker if compression may bring the record under the topic's limit, or if that
// limit is only assumed.
func (p *Planner) checkSize(ctx context.Context, plan *Plan, r *event.Record) *event.Failure {
	size := recordsize.BatchOverhead + recordsize.Of(r)
	if size <= plan.Limit.Bytes {
		return nil
	}
	if p.recheck(ctx, plan); size <= plan.Limit.Bytes {
		return nil
	}
	cfg := &p.cache.conn.Config
	fitsClient := size <= recordsize.Max && (cfg.MaxRequestSize == 0 || size <= cfg.MaxRequestSize)
	if fitsClient && (cfg.Compression != "none" || plan.Info.ConfigErr != nil) {
		return nil
	}
	return plan.Limit.exceeded(r.Topic, size)
}

func (p *Planner) failIfBusy(plan *Plan, partition int32) *event.Failure {
	if !plan.busy[partition] {
		return nil
	}
	return &event.Failure{Class: event.ClassUnavailable, Code: event.CodePartitionBusy, Hint: p.cache.conn.WaitHint(),
		Text: fmt.Sprintf("topic %s: partition %d has not yet acknowledged earlier records", plan.Info.Name, partition)}
}

// placeKeyless stays with one partition for keylessBatch, and then takes the next that is not busy.
func (p *Planner) placeKeyless(plan *Plan, size int) (int32, *event.Failure) {
	if plan.keyless >= 0 && plan.keylessBytes+size <= keylessBatch {
		plan.keylessBytes += size
		return int32(plan.keyless), nil
	}
	partitions := int(plan.Info.Partitions)
	start := int(p.cache.keyless.Add(1) % uint32(partitions))
	for i := range partitions {
		if n := (start + i) % partitions; !plan.busy[n] {
			plan.keyless, plan.keylessBytes = n, size
			return int32(n), nil
		}
	}
	return 0, p.failIfBusy(plan, int32(start))
}

// recheck fetches a topic's metadata again before that rejects a record, at most once for each write.
func (p *Planner) recheck(ctx context.Context, plan *Plan) {
	if plan.rechecked {
		return
	}
	plan.rechecked = true
	t := p.cache.Recheck(ctx, plan.Info)
	if t.Failure != nil || t == plan.Info {
		return
	}
	plan.Info, plan.Limit = t, p.cache.Limit(t)
	for int32(len(plan.busy)) < t.Partitions {
		plan.busy = append(plan.busy, false)
	}
}
