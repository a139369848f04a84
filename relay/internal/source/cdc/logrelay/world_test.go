package logrelay

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
)

// world models the log, the parked table and Kafka, for one goroutine at a time. A relay freezes by running its successor inside
// one of its own calls, and then carries on as a deposed leader.
type world struct {
	rand   *rand.Rand
	faults int // left to inject
	poison bool
	outage int // commits left to fail

	log       []*event.Event
	slot      bool
	confirmed int

	seq        int64
	start      string
	bookmark   string
	parked     []*event.Event
	everParked int
	lookups    atomic.Int64
	turns      atomic.Int64

	leader     *node
	checkpoint []byte
	published  map[string][]string
	rejected   map[string]bool
	fatal      error
	snapshot   Snapshot
}

func newWorld(seed uint64) *world {
	return &world{rand: rand.New(rand.NewPCG(seed, 0)), published: map[string][]string{}, rejected: map[string]bool{}, snapshot: SnapshotInitial}
}

// turn surrounds a use of the world, as in "defer w.turn()()". The race detector cannot see that virtual time makes
// goroutines take turns, but it does see the order of atomic operations.
func (w *world) turn() (end func()) {
	w.turns.Add(1)
	return func() { w.turns.Add(1) }
}

func (w *world) write(n int) {
	for range n {
		value := strconv.Itoa(len(w.log))
		// Ids repeat, and a key's events go to several topics.
		e := &event.Event{ID: fmt.Sprint(w.rand.IntN(50)), Key: new(fmt.Sprint("k", w.rand.IntN(6))), Topic: fmt.Sprint("t", w.rand.IntN(2)), Payload: []byte(value)}
		switch roll := w.rand.IntN(30); {
		case w.poison && roll == 0:
			e.Topic = "not a topic"
		case w.poison && roll < 3:
			w.rejected[value] = true
		}
		w.log = append(w.log, e)
	}
}

func (w *world) written() map[string][]string {
	values := map[string][]string{}
	for _, e := range w.log {
		values[*e.Key] = append(values[*e.Key], string(e.Payload))
	}
	return values
}

// repair publishes and prunes the oldest n parked events.
func (w *world) repair(n int) {
	for _, e := range w.parked[:n] {
		w.published[*e.Key] = append(w.published[*e.Key], string(e.Payload))
		delete(w.rejected, string(e.Payload))
	}
	w.parked = w.parked[n:]
}

// lead runs a new leader until it drains the log, dies or is fenced.
func (w *world) lead(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	n := &node{world: w, cancel: cancel}
	w.leader = n
	err := New(Options{
		Log: n, Parked: n, Batch: 1 + w.rand.IntN(12), BatchBytes: 1 << 20, Snapshot: w.snapshot, Hooks: n,
		Logger: slog.New(slog.DiscardHandler), OnPhase: func(bool) {}, OnParked: func() {}, OnDrained: cancel,
	}).Lead(ctx, n)
	defer w.turn()()
	w.fatal = errors.Join(w.fatal, err)
}

// node is one relay's view of the world.
type node struct {
	*world
	cdc.Log
	event.Hooks
	cancel func()
	dead   bool
	next   int
}

var errInjected = errors.New("injected fault")

// step runs before and after every effect.
func (n *node) step(ctx context.Context) error {
	if n.dead {
		return errInjected
	}
	if n.faults == 0 {
		return nil
	}
	switch n.rand.IntN(36) {
	case 0:
		n.faults--
		n.dead = true
		n.cancel()
		return errInjected
	case 1:
		n.faults--
		return errInjected
	case 2:
		n.faults--
		n.lead(ctx)
	case 3, 4, 5, 6:
		n.repair(n.rand.IntN(len(n.parked) + 1))
	case 7, 8, 9:
		n.write(n.rand.IntN(6))
	}
	return nil
}

func at(i int) cdc.Position    { return cdc.Position{Log: strconv.Itoa(i / 4), Ordinal: int64(i % 4)} }
func index(p cdc.Position) int { tx, _ := strconv.Atoi(p.Log); return 4*tx + int(p.Ordinal) }

func (n *node) Init(ctx context.Context, snapshot func([]*event.Event) error) (cdc.Position, error) {
	defer n.turn()()
	if n.dead || n.leader != n {
		return cdc.Position{}, errInjected // the term's context has ended
	}
	end := len(n.log)
	n.slot, n.confirmed = true, end
	for i := 0; snapshot != nil && i < end; i += 8 {
		if err := errors.Join(snapshot(slices.Clone(n.log[i:min(i+8, end)])), n.step(ctx)); err != nil {
			return cdc.Position{}, err
		}
	}
	return at(end), nil
}

func (n *node) Open(ctx context.Context, after cdc.Position) (cdc.Stream, error) {
	defer n.turn()()
	if err := n.step(ctx); err != nil {
		return nil, err
	}
	if n.next = index(after); !n.slot || n.next < n.confirmed {
		return nil, cdc.ErrPositionLost
	}
	return n, nil
}

func (n *node) Next(ctx context.Context, limit int, _ int64) (b cdc.Batch, _ error) {
	defer n.turn()()
	for end := min(len(n.log), n.next+n.rand.IntN(limit+1)); n.next < end; n.next++ {
		b.Changes = append(b.Changes, cdc.Change{Event: n.log[n.next], After: at(n.next + 1)})
	}
	b.After, b.CaughtUp = at(n.next), n.next == len(n.log)
	return b, n.step(ctx)
}

func (n *node) Barrier(context.Context) (func(cdc.Position) bool, error) {
	defer n.turn()()
	end := len(n.log)
	return func(p cdc.Position) bool { return index(p) >= end }, nil
}

func (n *node) Confirm(p cdc.Position) {
	defer n.turn()()
	n.confirmed = max(n.confirmed, index(p))
}

func (n *node) Drop(context.Context) error {
	defer n.turn()()
	n.slot = false
	return nil
}

func (n *node) Close() error { return nil }

func (n *node) PreviewSnapshot(context.Context, func(*event.Event) error) error { return nil }

func (n *node) State(ctx context.Context) (int64, string, error) {
	defer n.turn()()
	seq, start := n.seq, n.start
	return seq, start, n.step(ctx)
}

func (n *node) Park(ctx context.Context, seq int64, changes []cdc.Change) error {
	var events []*event.Event
	for _, c := range changes {
		events = append(events, c.Event)
	}
	return n.Snapshot(ctx, seq, func(add func([]*event.Event) error) (string, error) { return "", add(events) })
}

func (n *node) Snapshot(ctx context.Context, seq int64, fill func(func([]*event.Event) error) (string, error)) error {
	defer n.turn()()
	var added []*event.Event
	start, err := fill(func(events []*event.Event) error { added = append(added, events...); return nil })
	if err := errors.Join(err, n.step(ctx)); err != nil {
		return err
	}
	if seq > n.seq {
		n.seq, n.start, n.parked = seq, start, append(n.parked, added...)
		n.everParked += len(added)
	}
	return n.step(ctx)
}

func (n *node) CreatedAt(context.Context) (time.Time, error) { return time.Time{}, nil }

func (n *node) ScheduledSoon(context.Context) (bool, error) { return false, nil }

func (n *node) Bookmark(ctx context.Context) (string, error) {
	defer n.turn()()
	bookmark := n.bookmark
	return bookmark, n.step(ctx)
}

func (n *node) SetBookmark(ctx context.Context, next func(string) (string, error)) error {
	defer n.turn()()
	if err := n.step(ctx); err != nil {
		return err
	}
	text, err := next(n.bookmark)
	if err == nil {
		n.bookmark = text
	}
	return errors.Join(err, n.step(ctx))
}

// Lag is asked only whether a position is from a former primary, which this log never has.
func (*node) Lag(context.Context, cdc.Position) (cdc.Lag, error) { return cdc.Lag{}, nil }

// BlockedKeys may be called in the background. Virtual time passes only while all goroutines wait, so the sleep makes
// them take turns.
func (n *node) BlockedKeys(ctx context.Context, _ int) (keys []string, _ error) {
	time.Sleep(time.Duration(n.lookups.Add(1)))
	defer n.turn()()
	for _, e := range n.parked {
		keys = append(keys, *e.Key)
	}
	return keys, n.step(ctx)
}

// WaitingKeys names none, so that every parked key causes a pause, which must not release it.
func (n *node) WaitingKeys(ctx context.Context, _ int) ([]string, error) {
	defer n.turn()()
	return nil, n.step(ctx)
}

func (*node) Distant(cdc.Change) bool { return false }

func (n *node) Checkpoint(ctx context.Context) ([]byte, error) {
	defer n.turn()()
	checkpoint := n.checkpoint
	return checkpoint, n.step(ctx)
}

func (n *node) Commit(ctx context.Context, records []event.Record, checkpoint []byte) ([]event.Result, error) {
	defer n.turn()()
	results, down := make([]event.Result, len(records)), &event.Failure{Class: event.ClassUnavailable}
	if n.step(ctx) != nil {
		return nil, down
	}
	if n.leader != n {
		return nil, cdc.ErrFenced
	}
	if n.outage > 0 && len(records) > 0 {
		n.outage--
		results[n.rand.IntN(len(records))].Failure = down
		return results, nil
	}
	if i := slices.IndexFunc(records, func(r event.Record) bool { return n.rejected[string(r.Value)] }); i >= 0 {
		results[i].Failure = &event.Failure{Class: event.ClassPermanent}
		return results, nil
	}
	for _, r := range records {
		n.published[string(r.Key)] = append(n.published[string(r.Key)], string(r.Value))
	}
	n.checkpoint = checkpoint
	if n.step(ctx) != nil {
		return nil, cdc.ErrFenced // the reply is lost
	}
	return results, nil
}

func (n *node) KeysUnblocked() {}
func (n *node) NextWriteBytes(int64) int64 {
	defer n.turn()()
	return n.rand.Int64N(2000)
}

func (*node) Sent(*event.Event, event.Receipt, time.Duration, time.Duration) {}
func (*node) Failed(*event.Event, *event.Failure, event.State)               {}
