package lineage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/position"
	"github.com/postrider/postrider/relay/internal/task"
)

// counterSpacing is the least time between two readings of the counter that no event waits for.
const counterSpacing = time.Second

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrNotNumbered is for a NumberGuard.Counter that finds out only now that the event ids are not row numbers.
var ErrNotNumbered = errors.New("the event ids are not row numbers")

// NumberGuard stops a relay whose event ids are row numbers when those start again, because consumers would drop the new events.
// It is an observer of the engine.
type NumberGuard struct {
	site    *Site
	table   string
	counter func(context.Context) (db.Counter, error)
	log     *slog.Logger
	wake    chan struct{}

	mu      sync.Mutex
	readAt  time.Time
	off     bool
	warned  bool
	refusal error
}

// NewNumberGuard makes no request.
func NewNumberGuard(site *Site, table string, counter func(context.Context) (db.Counter, error), log *slog.Logger) *NumberGuard {
	return &NumberGuard{site: site, table: table, counter: counter, log: log, wake: make(chan struct{}, 1)}
}

func (g *NumberGuard) number(e *event.Event) int64 {
	digits, _ := strings.CutPrefix(e.ID, g.site.EventIDPrefix)
	if len(digits) > 19 { // A failed conversion allocates.
		return 0
	}
	n, _ := strconv.ParseInt(digits, 10, 64)
	return n
}

func numbersOf(n int64, e *event.Event) position.Numbers {
	numbers := position.Numbers{Published: n, Payload: crc32.Checksum(e.Payload, castagnoli)}
	if !e.CreatedAt.IsZero() {
		micros := e.CreatedAt.UnixMicro()
		numbers.Created = uint32(micros ^ micros>>32)
	}
	return numbers
}

// note adds to what the site knows, and returns the result.
func (g *NumberGuard) note(n position.Numbers) position.Numbers {
	s := g.site
	s.mu.Lock()
	defer s.mu.Unlock()
	n.Prefix = s.numbers.Prefix
	s.numbers = s.numbers.With(n)
	return s.numbers
}

// Sent records a published event.
func (g *NumberGuard) Sent(e *event.Event, _ event.Receipt, _, _ time.Duration) {
	if n := g.number(e); n > 0 && g.note(numbersOf(n, e)).Counted < n {
		task.Signal(g.wake)
	}
}

// Failed does nothing.
func (*NumberGuard) Failed(*event.Event, *event.Failure, event.State) {}

// Check must pass before events are published. Numbers that only rise cost no request, except the first. Nor does
// a late commit on a busy table, whose counter Watch has just read.
func (g *NumberGuard) Check(ctx context.Context, events []*event.Event) error {
	known := g.note(position.Numbers{})
	var lowest int64
	var replaced bool
	for _, e := range events {
		if n := g.number(e); n > 0 {
			lowest = min(cmp.Or(lowest, n), n)
			replaced = replaced || n == known.Published && isAnother(e, known)
		}
	}
	g.mu.Lock()
	readAt, refusal := g.readAt, g.refusal
	g.mu.Unlock()
	rises := lowest > known.Published && !readAt.IsZero()
	late := lowest > known.Published/2 && time.Since(readAt) < 2*counterSpacing && !replaced
	if refusal != nil || lowest == 0 || rises || late {
		return refusal
	}
	return g.look(ctx, replaced)
}

// isAnother recognizes a new event under the highest published id, which shows that the numbers have started again even if they
// have caught up since. An operator may correct a payload, and a setting may shift a time, so neither is enough alone.
func isAnother(e *event.Event, known position.Numbers) bool {
	now := numbersOf(known.Published, e)
	return e.State != event.StateFailed && e.RetryCount == 0 && !event.Replayed(e) &&
		now.Payload != known.Payload && (now.Created != known.Created || now.Created == 0)
}

// Predict fails if the counter would stop a relay that takes over a binding.
func (g *NumberGuard) Predict(ctx context.Context, bound Binding) error {
	if g.site.Adopt(bound); g.note(position.Numbers{}).Published == 0 {
		return nil
	}
	return g.look(ctx, false)
}

// look reads the counter.
func (g *NumberGuard) look(ctx context.Context, replaced bool) error {
	g.mu.Lock()
	off := g.off
	g.mu.Unlock()
	if off {
		return nil
	}
	known := g.note(position.Numbers{}) // Whatever is published during the read may be above its result.
	c, err := g.counter(ctx)
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case errors.Is(err, ErrNotNumbered):
		g.readAt, g.off = time.Now(), true
		return nil
	case err != nil:
		return err
	case c.Known && c.Reached < known.Used():
		g.refusal = g.refuse(fmt.Sprintf("its counter has gone back to %d, although ids up to %d were published", c.Reached, known.Published), c, known)
	case replaced:
		g.refusal = g.refuse(fmt.Sprintf("row %d now holds another event than the one that was published", known.Published), c, known)
	case c.Known:
		g.note(position.Numbers{Counted: c.Reached})
	case c.Grant != "" && !g.warned:
		g.warned = true
		g.log.Warn("event ids are row numbers, and this user may not read their counter, so the relay may not notice if they start again", "advice", diagnosis.SQL(c.Grant))
	}
	if g.readAt = time.Now(); g.refusal != nil {
		task.Signal(g.wake)
	}
	return g.refusal
}

func (g *NumberGuard) refuse(cause string, c db.Counter, known position.Numbers) error {
	fix := diagnosis.Say("give the events new ids: stop all relays, and set outbox.event_id_prefix to a value that was never used; " +
		"after a restore, consumers then apply an event again if the relay repeats it")
	if c.Raise != nil {
		fix = fix.Say("\nor, if no row was written since the numbers went back, keep the ids by raising the counter: ").Then(c.Raise(known.Published + max(known.Published/4, raiseMargin)))
	}
	return diagnosis.Conflict.New("table "+g.table,
		"event ids are its row numbers, and "+cause+", so consumers would drop new events as duplicates").
		Then(fix.Say("\nsee docs/runbook.md#truncated-recreated-and-restored-tables"))
}

// raiseMargin covers what was published after the numbers were last stored.
const raiseMargin = 1_000_000

// Watch returns a guard that reads the counter at each interval, and soon after it has moved.
func (g *NumberGuard) Watch(interval time.Duration) task.Guard {
	return func(ctx context.Context) error {
		var inherited position.Witness
		for wait := counterSpacing; ; {
			select {
			case <-ctx.Done():
				return nil
			case <-g.wake:
			case <-time.After(wait):
			}
			if last := g.site.Binding().origin().Last; last != inherited && g.note(position.Numbers{}).Published == 0 && g.inherit(ctx, last) == nil {
				inherited = last
			}
			if g.refused() == nil && g.note(position.Numbers{}).Published > 0 {
				wait = interval
				_ = g.look(ctx, false) // The relay's own reads report the database's errors.
			}
			if err := g.refused(); err != nil {
				return err
			}
			task.Sleep(ctx, counterSpacing)
		}
	}
}

// inherit takes the last event of a release that stored no numbers. Only its row shows that it had today's prefix.
func (g *NumberGuard) inherit(ctx context.Context, last position.Witness) error {
	row, err := g.site.Row(ctx, last.Row)
	if row != nil && position.WitnessOf(last.Row, row.ID, row.AggregateID) == last {
		g.Sent(&row.Event, event.Receipt{}, 0, 0)
	}
	return err
}

func (g *NumberGuard) refused() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.refusal
}
