// Package keyhold keeps a key waiting behind a row that is dated ahead: it is not scheduled, yet its due time is in the future,
// usually because its writer's clock or time zone is wrong.
//
// A scan reads such a row in its place, as if it were due, and passes each batch through a Filter. That takes out the row and
// the later ones of its key. Until the row is due, Begin tells the scan that the key is blocked. Nothing is stored, since the
// next relay meets the row in the same place. For the same reason it is always safe to end a hold early.
package keyhold

import (
	"slices"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/schedule"
)

const (
	// maxKeys bounds memory and the size of statements, as the relay does for failed events. Beyond it, new events wait.
	maxKeys = 50_000
	// minHold keeps a busy key from being read again for each of its events.
	minHold = 20 * time.Millisecond
)

// Holds are the waiting keys of one table. The zero value is ready to use. Only Has and Summary may be called during a Fetch.
type Holds struct {
	// EncodeKey and DecodeID are for a scan that spells keys and event ids differently from the relay.
	EncodeKey, DecodeID func(string) string
	// Rule tells short delays from wrong dates, for Summary.
	Rule schedule.Rule

	mu   sync.Mutex // It guards changes of keys against Has and Summary.
	keys map[string]hold

	given   []event.Blocked // These are the keys that the last Fetch came with.
	blocked []event.Blocked // It adds the waiting keys to those, and is nil after a change. Scans cache their SQL by it.
}

type hold struct {
	row     event.RowID
	eventID string
	delayed bool      // The row has a short delay, and not a wrong date.
	until   time.Time // The relay's clock only says when to read the row again. The database decides whether it is due.
}

// Begin adds the waiting keys to a Fetch as blocked keys without a head, and reopens those whose time has come.
func (h *Holds) Begin(f event.Fetch) event.Fetch {
	if h == nil || len(h.keys) == 0 {
		return f
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	f.Reopened = slices.Clip(f.Reopened)
	end := func(key string) {
		if held, found := h.keys[key]; found {
			f.Reopened, h.blocked = append(f.Reopened, event.Blocked{Key: key, Head: held.row}), nil
			delete(h.keys, key)
		}
	}
	for _, b := range slices.Concat(f.Blocked, f.Reopened) { // Older rows of these keys are to be read again.
		end(b.Key)
	}
	now := time.Now()
	for key, held := range h.keys {
		if !held.until.After(now) {
			end(key)
		}
	}
	if h.blocked == nil || !slices.Equal(h.given, f.Blocked) {
		h.blocked = slices.Clone(f.Blocked)
		for key := range h.keys {
			h.blocked = append(h.blocked, event.Blocked{Key: key})
		}
	}
	h.given, f.Blocked, f.HeadsOnly = f.Blocked, h.blocked, f.HeadsOnly || len(h.keys) >= maxKeys
	return f
}

// Add holds back the key of an event for as long as that has to wait.
func (h *Holds) Add(e *event.Event, wait time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.keys == nil {
		h.keys = map[string]hold{}
	}
	until := time.Now().Add(max(wait, minHold))
	delayed := wait <= h.Rule.LongestShort() && h.Rule.Kind(until, e.CreatedAt) != schedule.Ordinary
	h.keys[*e.Key], h.blocked = hold{e.Row, e.ID, delayed, until}, nil
}

// Filter goes through one batch in sending order.
type Filter struct {
	Holds *Holds
	// Held is true once a key has begun to wait. The next read then finds other rows.
	Held bool
}

// Passes reports whether an event may be sent. wait is positive if it is dated ahead.
func (f *Filter) Passes(e *event.Event, wait time.Duration) bool {
	if e.Key == nil || wait <= 0 && !f.Held {
		return wait <= 0
	}
	if _, waits := f.Holds.keys[*e.Key]; waits || wait <= 0 {
		return !waits
	}
	f.Holds.Add(e, wait)
	f.Held = true
	return false
}

// Recheck asks which of some long-waiting rows are still not due, and ends the other holds. An operator may have sent, discarded
// or deleted those rows.
func (h *Holds) Recheck(limit int, notDue func([]event.RowID) (map[event.RowID]bool, error)) error {
	var rows []event.RowID
	asked, soon := map[event.RowID]bool{}, time.Now().Add(schedule.MinDelay)
	for _, held := range h.keys {
		if len(rows) < limit && held.until.After(soon) {
			rows, asked[held.row] = append(rows, held.row), true
		}
	}
	if len(rows) == 0 {
		return nil
	}
	waiting, err := notDue(rows)
	if err == nil {
		h.expire(func(row event.RowID) bool { return asked[row] && !waiting[row] })
	}
	return err
}

// EndAll makes the next Fetch read every waiting row again.
func (h *Holds) EndAll() { h.expire(func(event.RowID) bool { return true }) }

func (h *Holds) expire(match func(event.RowID) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for key, held := range h.keys {
		if match(held.row) {
			h.keys[key] = hold{row: held.row}
		}
	}
}

// Has reports whether a key waits.
func (h *Holds) Has(key string) bool {
	if h.EncodeKey != nil {
		key = h.EncodeKey(key)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	_, waits := h.keys[key]
	return waits
}

// Summary leaves out the keys that wait for a short delay, or for a second or less. Some tables have those all the time.
func (h *Holds) Summary() (sum event.Ahead) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := time.Now()
	for _, held := range h.keys {
		if wait := held.until.Sub(now); wait > schedule.MinDelay && !held.delayed {
			if sum.Keys++; wait > sum.Wait {
				sum.Row, sum.EventID, sum.Wait = string(held.row), held.eventID, wait
			}
		}
	}
	if h.DecodeID != nil {
		sum.EventID = h.DecodeID(sum.EventID)
	}
	return sum
}
