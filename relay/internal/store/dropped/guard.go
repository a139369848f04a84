// Package dropped notices that an outbox's parked or companion table was dropped after it had held rows. Without those
// rows, parked events would count as sent and discarded events as new.
//
// Three facts decide. A Record in Kafka says that the table has held rows. A marker row in the database says that this is
// still that table: unlike an OID or a creation time it survives dumps, failovers and rebuilds, and unlike other rows it
// survives normal work. And the Record describes the outbox table, because nothing is owed to one that was replaced too.
package dropped

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/task"
)

// ErrDropped is the cause of a Guard's refusal.
var ErrDropped = errors.New("the table was dropped")

// Table is a parked or companion table.
type Table interface {
	// Marked reports whether the table exists, and whether it has its marker.
	Marked(ctx context.Context) (exists, marked bool, err error)
	Mark(ctx context.Context) error
	// Describe returns nil unless the table has rows, or is about to get some for the given outbox rows.
	Describe(ctx context.Context, adding []event.RowID) (*Record, error)
	// Refusal decides on a table without a marker. It returns nil if the table's rows are older than the marker, as after
	// a restore, or if the record is not about the present outbox table.
	Refusal(ctx context.Context, r *Record, exists bool) error
}

// Guard checks one table and keeps its record. It is safe for concurrent use.
type Guard struct {
	Table  Table
	Ledger Ledger
	Log    *slog.Logger
	Shared *share.Set
	// MarkEmpty marks the table before it has rows, which spares later starts the search for a record.
	MarkEmpty bool
	// Optional is set for a relay without lanes, which must work without the control topic.
	Optional bool
	// Refresh is how long a saved record is taken to be current.
	Refresh time.Duration

	excused atomic.Bool // The table has no marker, and Kafka has shown no reason to stop.
	warned  atomic.Bool
	saved   atomic.Pointer[Record]

	mu   sync.Mutex // It serializes Keep, which Check never waits for.
	next time.Time
}

const (
	// keepTimeout bounds how long Keep delays the write that it precedes.
	keepTimeout = 5 * time.Second
	keepAgain   = 15 * time.Second
)

// Check returns an error that wraps ErrDropped if relays must stop. It changes nothing. It usually costs one query, and
// asks Kafka only when the marker is first found absent or the table is missing.
func (g *Guard) Check(ctx context.Context) error {
	_, _, err := g.check(ctx, g.excused.Load())
	// With lanes, the group explains a missing ACL.
	if errors.Is(err, errForbidden) || g.Optional && errors.Is(err, errUnreadable) {
		g.excused.Store(true)
		g.warn(err)
		return nil
	}
	return err
}

// Doubt makes the next Check ask Kafka again, because another relay may have used the table meanwhile.
func (g *Guard) Doubt() { g.excused.Store(false) }

func (g *Guard) check(ctx context.Context, excused bool) (exists, marked bool, err error) {
	if exists, marked, err = g.Table.Marked(ctx); err != nil || exists && !marked && excused {
		return exists, marked, err
	}
	if g.Doubt(); marked {
		return true, true, nil
	}
	record, err := g.Ledger.Load(ctx)
	if record != nil {
		err = g.Table.Refusal(ctx, record, exists)
	}
	g.excused.Store(exists && err == nil)
	return exists, false, err
}

// Keep records that the table has rows, or is about to get some for the given outbox rows. Most calls do nothing. A
// failure must not hold up events, so it is left to a later call.
func (g *Guard) Keep(ctx context.Context, adding ...event.RowID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if time.Now().Before(g.next) {
		return
	}
	within, cancel := context.WithTimeout(ctx, keepTimeout)
	defer cancel()
	switch err := g.keep(within, adding); {
	case err == nil, ctx.Err() != nil:
	case errors.Is(err, errForbidden):
		g.next = time.Now().Add(time.Hour) // Each attempt is a line in the broker's log.
		g.warn(err)
	default:
		g.next = time.Now().Add(keepAgain)
		g.Log.Debug("cannot record that the parked or companion table has rows", "error", err)
	}
}

// keep writes the marker before the record, so that a crash between the two stops nothing.
func (g *Guard) keep(ctx context.Context, adding []event.RowID) error {
	record, err := g.Table.Describe(ctx, adding)
	if err != nil || record == nil && (!g.MarkEmpty || !g.excused.Load()) {
		return err
	}
	exists, marked, err := g.check(ctx, false) // A marker in a new table would hide the loss for good.
	if err != nil || !exists {
		return err
	}
	if !marked {
		if err := g.Table.Mark(ctx); err != nil {
			return fmt.Errorf("write the marker: %w", err)
		}
		g.Doubt()
	}
	if record == nil {
		return nil
	}
	if was := g.saved.Load(); was == nil || was.Storage != record.Storage || !maps.Equal(was.Rows, record.Rows) {
		if err := g.Ledger.Save(ctx, record); err != nil {
			return err
		}
		g.saved.Store(record)
	}
	g.next = time.Now().Add(g.Refresh)
	return nil
}

// Saved returns the record that Keep has written last, or nil.
func (g *Guard) Saved() *Record { return g.saved.Load() }

func (g *Guard) warn(err error) {
	if g.Optional && !g.warned.Swap(true) {
		g.Log.Warn("the control topic is unavailable, so a dropped companion table will not be noticed", "error", err)
	}
}

// Watch keeps the record current, and fails if the table is dropped. Its error only restarts the relay, which then decides
// afresh, because the outbox table may be about to go too.
func (g *Guard) Watch(ctx context.Context) error {
	for task.Sleep(ctx, g.Shared.Interval(5*time.Second)) {
		switch err := g.Check(ctx); {
		case err == nil:
			g.Keep(ctx)
		case errors.Is(err, ErrDropped):
			return errors.New(diagnosis.As(err).Thing + " was dropped")
		}
	}
	return nil
}
