package sqlstore

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

const (
	firstClaimRetry   = 10 * time.Millisecond
	longestClaimRetry = 5 * time.Second
	// lockGrace is how long a row lock is taken for another relay's claim.
	lockGrace = time.Second
	// Limits on the search for rejected rows in one batch. The next Fetch continues it.
	maxClaimFailures = 64
	maxClaimSearch   = time.Second
)

// Claims sets aside rows that cannot be claimed, with the later rows of their keys, and retries them with backoff.
// The zero value is ready to use. Only List may be called during a Fetch.
type Claims struct {
	mu     sync.Mutex // guards changes of rows against List
	rows   map[orderKey]heldRow
	began  time.Time // of the current Fetch
	failed bool      // it has set a row aside
}

// orderKey is a key, or a row without one.
type orderKey struct {
	key string
	row event.RowID
}

func orderKeyOf(e *event.Event) orderKey {
	if e.Key == nil {
		return orderKey{row: e.Row}
	}
	return orderKey{key: *e.Key}
}

type heldRow struct {
	event.Unclaimed
	retryAt time.Time
	wait    time.Duration
}

// Begin excludes the waiting rows and their keys from a Fetch, and returns the rows that are due for another attempt.
func (c *Claims) Begin(f event.Fetch) (_ event.Fetch, due []event.RowID) {
	c.began, c.failed = time.Now(), false
	if len(c.rows) == 0 {
		return f, nil
	}
	blocked := make(map[string]bool, len(f.Blocked))
	for _, b := range f.Blocked {
		blocked[b.Key] = true
	}
	f.Busy, f.Blocked, f.Reopened = slices.Clip(f.Busy), slices.Clip(f.Blocked), slices.Clip(f.Reopened)
	for k, h := range c.rows {
		row, waits := event.RowID(h.Row), h.retryAt.After(c.began)
		if waits {
			f.Busy = append(f.Busy, row)
		} else {
			due = append(due, row)
		}
		switch {
		case k.row != "" || blocked[k.key]:
		case waits:
			f.Blocked = append(f.Blocked, event.Blocked{Key: k.key, Head: row})
		case !f.HeadsOnly:
			f.Reopened = append(f.Reopened, event.Blocked{Key: k.key, Head: row})
		}
	}
	return f, due
}

// End completes a successful Fetch. It forgets the rows that were claimed or did not turn up again.
func (c *Claims) End(got event.Fetched) event.Fetched {
	if len(c.rows) == 0 {
		return got
	}
	got.More = got.More || c.failed
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range got.Events {
		if _, held := c.find(e); held {
			delete(c.rows, orderKeyOf(e))
		}
	}
	maps.DeleteFunc(c.rows, func(_ orderKey, h heldRow) bool {
		overdue := c.began.Sub(h.retryAt)
		return overdue >= 0 && !got.More || overdue > lockGrace+h.wait
	})
	return got
}

func (c *Claims) find(e *event.Event) (heldRow, bool) {
	h, ok := c.rows[orderKeyOf(e)]
	return h, ok && h.Row == string(e.Row)
}

// Holds reports whether this very row is waiting for another attempt.
func (c *Claims) Holds(e *event.Event) bool {
	h, ok := c.find(e)
	return ok && h.retryAt.After(c.began)
}

// List returns the rows that are set aside.
func (c *Claims) List() (rows []event.Unclaimed) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, h := range c.rows {
		rows = append(rows, h.Unclaimed)
	}
	return rows
}

func (c *Claims) hold(e *event.Event, cause error) {
	now := time.Now()
	h, known := c.find(e)
	if !known {
		h = heldRow{Unclaimed: event.Unclaimed{Row: string(e.Row), Since: now}}
	}
	locked := errors.Is(cause, event.ErrLocked) || errors.Is(cause, event.ErrSkipped)
	h.EventID, h.Err, h.Confirmed = e.ID, cause, !locked || now.Sub(h.Since) > lockGrace
	h.wait = min(max(2*h.wait, firstClaimRetry), longestClaimRetry)
	if h.Confirmed { // many such rows must leave time for the others
		h.wait = max(h.wait, min(time.Duration(len(c.rows))*firstClaimRetry, time.Minute))
	}
	h.retryAt, c.failed = now.Add(h.wait), true
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.rows == nil {
		c.rows = map[orderKey]heldRow{}
	}
	c.rows[orderKeyOf(e)] = h
}

// Skip sets aside the first skipped event of each key, and returns the events that are not behind one.
func (c *Claims) Skip(evs []*event.Event, skipped map[event.RowID]bool, cause error) (free []*event.Event) {
	stopped := map[orderKey]bool{}
	for _, e := range evs {
		switch k := orderKeyOf(e); {
		case stopped[k]:
		case skipped[e.Row]:
			stopped[k] = true
			c.hold(e, cause)
		default:
			free = append(free, e)
		}
	}
	return free
}

// Claim calls try with parts of evs, in order, bisecting around the rows that the table rejects. try must have claimed
// nothing if it returns an event.RejectedError. Any other error ends the search.
func (c *Claims) Claim(evs []*event.Event, try func([]*event.Event) error) error {
	stopped, failures, began := map[orderKey]bool{}, 0, time.Now()
	for todo := c.split(evs); len(todo) > 0; {
		if len(stopped) > 0 && (failures >= maxClaimFailures || time.Since(began) > maxClaimSearch) {
			break
		}
		part := slices.DeleteFunc(slices.Clone(todo[0]), func(e *event.Event) bool { return stopped[orderKeyOf(e)] })
		if todo = todo[1:]; len(part) == 0 {
			continue
		}
		if err := try(part); err != nil {
			if event.AsRejected(err) == nil {
				return err
			}
			if failures++; len(part) > 1 {
				todo = slices.Insert(todo, 0, part[:len(part)/2], part[len(part)/2:])
				continue
			}
			c.hold(part[0], err)
		}
		for _, e := range part {
			if c.Holds(e) {
				stopped[orderKeyOf(e)] = true
			}
		}
	}
	return nil
}

// split gives each row that was rejected before a part of its own.
func (c *Claims) split(evs []*event.Event) (parts [][]*event.Event) {
	from := 0
	for i, e := range evs {
		if h, ok := c.find(e); ok && h.Confirmed {
			parts, from = append(parts, evs[from:i], evs[i:i+1]), i+1
		}
	}
	return append(parts, evs[from:])
}
