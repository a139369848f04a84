//go:build synctests

package sim

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/event"
)

// story is a course of things that needs several faults at one time and in one order. Faults that are drawn one by one
// hardly ever come together like that, so some seeds tell one of these instead.
type story int

const (
	noStory     story = iota
	lateVerdict       // a relay stands still before it writes a verdict, until another has the lane and has sent the event
	handOver          // without transactions lanes move between relays that live, while events are sent and not marked yet
	displaced         // a relay joins too late and is thrown out, works on, and comes back as a new member between two callbacks
	slowMarks         // marks take long, brokers compact all the time, and relays are killed
	quietProbes       // brokers fall silent when they are asked which of some records they refuse
	unfinished        // relays are killed, and give lanes away, in the middle of transactions
	stories
)

func (t story) String() string {
	return [...]string{"none", "late verdict", "hand-over", "displaced", "slow marks", "quiet probes", "unfinished"}[t]
}

// drawStory lets one seed in five tell a story, on the shape that is drawn already. The story's faults are all there are.
func (s *scenario) drawStory() {
	d := s.draw("story")
	if !d.sometimes(0.2) {
		return
	}
	*s = scenario{
		seed: s.seed, story: story(1 + d.IntN(int(stories)-1)), relays: s.relays, flows: s.flows, lanes: s.lanes, brokers: s.brokers, topics: s.topics,
		partitions: s.partitions, batch: s.batch, session: s.session, drain: 5 * time.Second, attempts: s.attempts, onDead: s.onDead,
		keys: s.keys, writers: s.writers, events: 150, span: 25 * time.Second, latency: s.latency, smallNotes: s.smallNotes, skew: s.skew,
		longOpen: d.sometimes(0.5),
	}
	switch s.story {
	case lateVerdict:
		s.bad, s.batch = 0.3, d.pick(1, 3)
	case handOver:
		s.atLeastOnce, s.stops = true, 8
		s.drain, s.batch = 15*time.Second, d.pick(10, 100) // all that is under way is marked within the drain
	case displaced:
		s.stops, s.relays = 10, max(3, s.relays)
		s.span, s.events = 40*time.Second, 400
	case slowMarks:
		s.kills, s.lanes, s.keys, s.batch = 6, 4, d.pick(1, 3), d.pick(1, 3, 10)
	case quietProbes:
		s.bad, s.topics, s.partitions, s.keys, s.batch = 0.4, 1, 1, d.pick(1, 3), 100
	case unfinished:
		s.kills, s.stops, s.drain, s.longOpen = 4, 8, 200*time.Millisecond, true
	}
}

// stopsOf is how often a minute the relays of a place are stopped. Two that are not displaced by their own stop.
func (s *scenario) stopsOf(slot int) float64 {
	if s.story == displaced && slot < 2 {
		return 0
	}
	return s.stops
}

// storyToll is what the story does to a request, the nth of its kind that a process makes.
func (w *world) storyToll(f *fate, d dice, process string, key kmsg.Key, n int) {
	left := w.span - w.now()
	victim := process == "relay-0.0"
	switch {
	case left <= 0:
	case w.story == displaced && victim && key == kmsg.JoinGroup && n > 2 && !w.recent("displaced", 15*time.Second): // it is a member
		w.note("displaced")
		f.request, f.wait = slow, min(left, w.session+1500*time.Millisecond+d.upTo(3*time.Second))
	case w.story == displaced && victim && key == kmsg.OffsetCommit && w.recent("displaced", w.session): // it would count as a sign of life
		f.request = lost
	case w.story == displaced && victim && key == kmsg.SyncGroup && d.sometimes(0.7):
		f.request, f.late = slow, min(left, d.upTo(3*time.Second))
	case w.story == quietProbes && key == kmsg.Produce && w.recent("guilty", 300*time.Millisecond) && d.sometimes(0.3):
		f.answer = silent
	case w.story == unfinished && (key == kmsg.TxnOffsetCommit || key == kmsg.EndTxn) && d.sometimes(0.5):
		f.request, f.wait = slow, min(left, d.upTo(1900*time.Millisecond)) // its client waits for two seconds
	case w.story == unfinished && key == kmsg.Produce && n == 1 && d.sometimes(0.3): // before anybody knows that lanes are its own
		f.request = last
	case w.story == handOver && key == kmsg.Produce:
		f.late = d.upTo(300 * time.Millisecond)
	}
	if f.request != passes || f.answer != passes {
		w.log.add("story", w.story.String(), process, key.Name(), f.request, f.answer, f.wait, f.late)
	}
}

// storyMishap is what the story does to a call of the database.
func (w *world) storyMishap(m *mishap, d dice, op string) {
	switch {
	case w.story == slowMarks && op == "Settle":
		m.wait = 500*time.Millisecond + d.upTo(2500*time.Millisecond)
	case w.story == handOver && op == "Settle":
		m.wait = d.upTo(1500 * time.Millisecond)
	case w.story == quietProbes && op == "Fetch": // so that each brings several events
		m.wait = d.upTo(time.Second)
	}
}

// standStill lets a relay that is about to write a verdict stand still until others have its lanes.
func (w *world) standStill(p *process, outs []event.Outcome) {
	failed := slices.ContainsFunc(outs, func(o event.Outcome) bool { return o.State == event.StateFailed })
	if w.story != lateVerdict || !failed || p.slot > 0 || w.isOver() {
		return
	}
	if d := w.draw("late verdict", p.name, w.call("late verdict "+p.name)); d.sometimes(0.5) {
		p.pause(min(w.span-w.now(), w.session+3*time.Second+d.upTo(3*time.Second)))
	}
}

// compactOften does what brokers do at leisure.
func (w *world) compactOften() {
	for w.story == slowMarks && w.now() < w.span {
		time.Sleep(200 * time.Millisecond)
		w.cluster.Compact()
	}
}

// recent says whether something was noted within a while, see note.
func (w *world) recent(what string, within time.Duration) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	at, ever := w.noted[what]
	return ever && time.Since(at) <= within
}

func (w *world) note(what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.noted[what] = time.Now()
}
