package kafka

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/postrider/postrider/internal/base/health"
	"github.com/postrider/postrider/internal/base/wait"
	"github.com/postrider/postrider/internal/position"
	"github.com/postrider/postrider/internal/position/offsetmeta"
)

const (
	// maxReported is how many of a partition's waiting events are named. The others are only counted.
	maxReported = 10
	// An event is reported after waitTicks, so that a quick retry is not. A backlog is reported after standTicks, before
	// a reader can take its offset for that of a consumer that hangs.
	waitTicks, standTicks = 10, 3
	// A listing of a partition's waiting keys stands for one further tick for each keysPerTick, which bounds its cost.
	keysPerTick = 2000
)

// tick is a second, except in tests.
func tick() time.Duration { return health.MinStall / 30 }

// reportWaits puts what the partitions are waiting for into their offsets' metadata. It sends nothing while they advance.
func (m *Member) reportWaits(ctx context.Context) {
	for !wait.For(ctx.Done(), tick()) {
		now, advanced := time.Now(), m.advanced.Swap(false)
		changed := slices.DeleteFunc(m.Owned(), func(p *Partition) bool {
			p.trackStarvation(now, advanced)
			if state, standing := p.survey(now); standing && !m.reportsRefused.Load() {
				return !p.setReport(now, []offsetmeta.Partition{state})
			}
			return !p.setReport(now, nil)
		})
		if len(changed) > 0 {
			m.commit(ctx, changed)
		}
	}
}

// trackStarvation times the partition's wait for a handler. Handlers take turns, so while the member finishes other
// events, the partition is only behind a backlog.
func (p *Partition) trackStarvation(now time.Time, advanced bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	needsPool := p.prepared && !p.held() || p.m.Health.Count(health.Pool) > 0 // Otherwise it waits for the database itself.
	if advanced || !needsPool && p.m.Health.Count(health.Positions) == 0 || p.busy > 0 || p.backlog.Ready() == 0 || p.m.PausedAt() != nil {
		p.starved = time.Time{}
	} else if p.starved.IsZero() {
		p.starved = now
	}
}

// survey describes the partition, and reports whether that is worth telling.
func (p *Partition) survey(now time.Time) (state offsetmeta.Partition, standing bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if offset := p.backlog.Offset(); p.moved.IsZero() || offset != p.surveyed || p.backlog.Unfinished == 0 || !p.prepared {
		p.surveyed, p.moved = offset, now
	}
	if at := p.m.PausedAt(); at != nil {
		p.overdue, p.listed = 0, listing{}
		return offsetmeta.Partition{Number: p.At.Partition, PausedAt: offsetmeta.Stamp(*at)}, true
	}
	if keys := p.backlog.Waiting(); !now.Before(p.listed.until) || keys < p.listed.keys/2 {
		p.listed = listing{p.listWaits(now), keys, now.Add(time.Duration(keys/keysPerTick) * tick())}
	}
	state = p.listed.state
	state.AwaitsOriginal = p.At.Topic == p.m.ReplayTopic && p.m.ends.awaitedSince(now.Add(-2*OriginalCheck))
	return state, state.Keys > 0 || now.Sub(p.moved) >= standTicks*tick()
}

// listing is a result of listWaits, for so many waiting keys.
type listing struct {
	state offsetmeta.Partition
	keys  int
	until time.Time
}

// listWaits counts the keys that have waited for some time, and describes the first. p.mu is held.
func (p *Partition) listWaits(now time.Time) (state offsetmeta.Partition) {
	state.Number, p.overdue = p.At.Partition, 0
	events := p.backlog.Waits(now, waitTicks*tick())
	kind, after := offsetmeta.Pool, p.m.StallAfter
	if p.held() && p.m.Health.Count(health.Positions) > 0 {
		kind, after = offsetmeta.Database, waitTicks*tick()
	}
	if !p.starved.IsZero() && now.Sub(p.starved) >= after {
		if first, found := p.backlog.Starved(p.starved, kind); found {
			events = append(events, first)
		}
	}
	for i := range events {
		e := &events[i]
		if e.Overdue, e.Since = now.Sub(e.Since) >= p.m.StallAfter, offsetmeta.Stamp(e.Since); e.Overdue {
			p.overdue++
		}
	}
	slices.SortFunc(events, func(a, b offsetmeta.Event) int { return cmp.Compare(a.Offset, b.Offset) })
	running := 0 // One event stands for a whole batch that is merely slow.
	events = slices.DeleteFunc(events, func(e offsetmeta.Event) bool {
		if e.Kind != offsetmeta.Running || e.Overdue {
			return false
		}
		running++
		return running > 1
	})
	state.Keys, state.Events = len(events), slices.Clone(events[:min(len(events), maxReported)])
	return state
}

// setReport replaces the partition's report if it has changed or is due to be repeated, and reports whether it did.
func (p *Partition) setReport(now time.Time, states []offsetmeta.Partition) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if reflect.DeepEqual(states, p.report.Partitions) && (states == nil || now.Sub(p.report.At).Abs() < offsetmeta.Refresh) {
		return false
	}
	p.report = offsetmeta.Report{At: offsetmeta.Stamp(now), DeadLetterTopic: p.m.DeadLetterTopic, Partitions: states}
	return true
}

// metadata returns what to commit with an offset. p.mu is held.
func (p *Partition) metadata(offset int64, reports bool) string {
	r := offsetmeta.Report{DeadLetterTopic: p.m.DeadLetterTopic}
	if reports {
		r = p.report
	}
	// A recreated topic has no row yet, so a mark would pass for that of another database.
	if s := p.assignment; s != nil && s.mark == position.Saved && p.newTopicID == [16]byte{} && !p.m.marksRefused.Load() {
		id := p.topicID
		if s.saved == position.None { // The offset only carries a report. As that of another topic, it means the same as none.
			id[0]++
		}
		r = r.Marked(offset, s.assigned, id)
	} else if !reports {
		return offsetmeta.Plain(r.DeadLetterTopic)
	}
	return r.Encode()
}

// Overdue returns how many keys of a topic have waited for one event for StallAfter or longer.
func (m *Member) Overdue(topic string) (keys int) {
	for _, p := range m.ownedOf(topic) {
		p.locked(func() { keys += p.overdue })
	}
	return keys
}
