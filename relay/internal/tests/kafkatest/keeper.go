package kafkatest

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/task/attempts"
)

// Keeper stands in for the engine. It records its lanes, and fails the test if calls overlap. Lock it to use its fields.
type Keeper struct {
	t      testing.TB
	Name   string
	Owners *Owners

	sync.Mutex
	busy    bool
	Refuse  error // returned by Take
	Lows    map[int32]string
	Taken   []event.TakenLane
	changes int
	Given   []int32
	Lost    []int32
}

// Owners records which Keeper has which lane, and fails the test if two have the same.
type Owners struct {
	mu    sync.Mutex
	owner map[int32]string
}

// NewKeeper returns a Keeper without lanes.
func NewKeeper(t testing.TB, all *Owners, name string) *Keeper {
	return &Keeper{t: t, Name: name, Owners: all, Lows: map[int32]string{}}
}

func (k *Keeper) one() func() {
	k.Lock()
	defer k.Unlock()
	if k.busy {
		k.t.Error("the keeper is called twice at once")
	}
	k.busy = true
	return func() {
		k.Lock()
		defer k.Unlock()
		k.busy = false
		k.changes++
	}
}

// Take implements event.LaneKeeper.
func (k *Keeper) Take(_ context.Context, lanes []event.TakenLane) error {
	defer k.one()()
	k.Lock()
	defer k.Unlock()
	if k.Refuse != nil {
		return k.Refuse
	}
	k.Owners.mu.Lock()
	defer k.Owners.mu.Unlock()
	for _, l := range lanes {
		if other := k.Owners.owner[l.Lane]; other != "" {
			k.t.Errorf("%s takes lane %d, which %s has", k.Name, l.Lane, other)
		}
		k.Owners.owner[l.Lane] = k.Name
	}
	k.Taken = append(k.Taken, lanes...)
	return nil
}

// Give implements event.LaneKeeper.
func (k *Keeper) Give(_ context.Context, lanes []int32) {
	defer k.one()()
	k.drop(lanes)
	k.Lock()
	defer k.Unlock()
	k.Given = append(k.Given, lanes...)
}

// Lose implements event.LaneKeeper.
func (k *Keeper) Lose(lanes []int32) {
	defer k.one()()
	k.drop(lanes)
	k.Lock()
	defer k.Unlock()
	k.Lost = append(k.Lost, lanes...)
}

func (k *Keeper) drop(lanes []int32) {
	k.Owners.mu.Lock()
	defer k.Owners.mu.Unlock()
	for _, lane := range lanes {
		if k.Owners.owner[lane] == k.Name {
			delete(k.Owners.owner, lane)
		}
	}
}

// Low implements event.LaneKeeper.
func (k *Keeper) Low(lane int32) (string, bool) {
	k.Lock()
	defer k.Unlock()
	low, ok := k.Lows[lane]
	return low, ok
}

// Calls counts the completed calls of Take, Give and Lose.
func (k *Keeper) Calls() int {
	k.Lock()
	defer k.Unlock()
	return k.changes
}

// Count returns how many lanes a Keeper has.
func (o *Owners) Count(name string) (n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, who := range o.owner {
		if who == name {
			n++
		}
	}
	return n
}

// Lanes lists the lanes of a Keeper.
func (o *Owners) Lanes(name string) (lanes []int32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for lane, who := range o.owner {
		if who == name {
			lanes = append(lanes, lane)
		}
	}
	slices.Sort(lanes)
	return lanes
}

// Owner returns the name of the Keeper that has a lane, or "".
func (o *Owners) Owner(lane int32) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.owner[lane]
}

// NewOwners has no lanes.
func NewOwners() *Owners { return &Owners{owner: map[int32]string{}} }

// Unmarked implements event.LaneKeeper, like the following methods, for a relay without events.
func (*Keeper) Unmarked(int32) ([]event.SentRow, uint64, func()) { return nil, 0, func() {} }

// UnmarkedChanged never signals.
func (*Keeper) UnmarkedChanged() <-chan struct{} { return nil }

// HasUnsettled is always false.
func (*Keeper) HasUnsettled() bool { return false }

// Load shows no backlog.
func (*Keeper) Load() (marked, caughtUp uint64) { return 0, uint64(time.Now().UnixNano()) }

// Attempts shows no failure.
func (*Keeper) Attempts() *attempts.Counter { return new(attempts.Counter) }
