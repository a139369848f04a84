//go:build synctests

package sim

import (
	"context"
	"errors"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table"
)

var (
	errDead  = errors.New("the process is dead")
	errFault = errors.New("the connection broke")
	errFull  = errors.New("database or disk is full (13)")
)

// store is a process's way to the database.
type store struct {
	*table.Store
	p    *process
	life context.Context
	kill context.CancelFunc
	spin livelock
}

// SingleWriter lets the relay write marks side by side, as it does on servers.
func (s *store) SingleWriter() bool { return false }

func newStore(p *process, inner *table.Store) *store {
	s := &store{Store: inner, p: p}
	s.life, s.kill = context.WithCancel(context.Background())
	return s
}

// mishap is what befalls a call.
type mishap struct {
	before, after error
	part          bool // a part of it is done, then before
	wait, late    time.Duration
}

func (s *store) mishap(op string) (m mishap) {
	w := s.p.w
	n := w.call(s.p.name + op)
	if w.isOver() {
		return m
	}
	d := w.draw("store", s.p.name, op, n)
	for _, o := range w.dbOutages {
		if o.has(w.now()) {
			m.before = errFault
			return m
		}
	}
	w.storyMishap(&m, d, op)
	switch {
	case d.sometimes(w.dbFlaky):
		err := []error{errFault, errFull}[d.IntN(2)]
		switch d.IntN(4) {
		case 0:
			m.before = err
		case 1:
			m.after = err
		case 2:
			m.part, m.before, m.wait = true, err, d.upTo(2*time.Second)
		case 3:
			m.wait = d.upTo(5 * time.Second)
		}
	case d.sometimes(w.dbSlow):
		m.wait, m.late = d.upTo(3*time.Second), d.upTo(3*time.Second)
	}
	if m != (mishap{}) {
		w.log.add(s.p.name, "database", op, m.before, m.after, m.part, m.wait, m.late)
	}
	return m
}

// call makes one call, with what befalls it. part does a part of it; nil for calls that have none.
func call[T any](ctx context.Context, s *store, op string, do func(context.Context) (T, error), part func(context.Context)) (none T, err error) {
	m := s.mishap(op)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.life, cancel)()
	if err := s.pass(ctx, m.wait); err != nil {
		return none, err
	}
	if m.before != nil {
		if m.part && part != nil {
			part(ctx)
		}
		return none, m.before
	}
	got, err := do(ctx)
	if pausing := s.pass(ctx, m.late); pausing != nil {
		return none, pausing
	}
	if m.after != nil {
		return none, m.after
	}
	return got, err
}

// pass waits, and longer while the process stands still.
func (s *store) pass(ctx context.Context, wait time.Duration) error {
	if !sleepOr(wait, ctx.Done()) || s.p.link.pass(ctx.Done()) != nil || s.life.Err() != nil {
		if s.life.Err() != nil {
			return errDead
		}
		return ctx.Err()
	}
	return nil
}

func (s *store) Doubts(ctx context.Context, limit int) ([]event.Doubt, error) {
	return call(ctx, s, "Doubts", func(ctx context.Context) ([]event.Doubt, error) { return s.Store.Doubts(ctx, limit) }, nil)
}

func (s *store) StillBlocking(ctx context.Context, rows []event.RowID) ([]event.RowID, error) {
	return call(ctx, s, "StillBlocking", func(ctx context.Context) ([]event.RowID, error) { return s.Store.StillBlocking(ctx, rows) }, nil)
}

func (s *store) Fetch(ctx context.Context, f event.Fetch) (event.Fetched, error) {
	s.spin.poll()
	return call(ctx, s, "Fetch", func(ctx context.Context) (event.Fetched, error) { return s.Store.Fetch(ctx, f) }, nil)
}

func (s *store) Settle(ctx context.Context, outs []event.Outcome) ([]event.RowID, error) {
	s.p.w.standStill(s.p, outs)
	if s.p.w.rejectsMark(outs) {
		return nil, errConstraint
	}
	return call(ctx, s, "Settle", func(ctx context.Context) ([]event.RowID, error) { return s.Store.Settle(ctx, outs) },
		func(ctx context.Context) { _, _ = s.Store.Settle(ctx, outs[:len(outs)/2]) })
}

func (s *store) Own(ctx context.Context, lanes []event.OwnLane) error {
	_, err := call(ctx, s, "Own", func(ctx context.Context) (struct{}, error) { return struct{}{}, s.Store.Own(ctx, lanes) }, nil)
	return err
}

func (s *store) Unsettled(ctx context.Context, rows []event.RowID) ([]event.UnsettledRow, error) {
	return call(ctx, s, "Unsettled", func(ctx context.Context) ([]event.UnsettledRow, error) { return s.Store.Unsettled(ctx, rows) }, nil)
}
