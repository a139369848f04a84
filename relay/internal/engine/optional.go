package engine

import (
	"context"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// This file lists every optional method of a Store or a Sink. New looks them up once. A wrapper around a store must
// forward the ones that it wants to keep. One around a sink needs only the method Unwrap() Sink.

// resolvedStore is a Store with its optional methods. A field is nil or false if the store lacks the method.
type resolvedStore struct {
	event.Store
	lanes      event.LaneStore // It is required with lanes. Other claim modes use only Unsettled.
	admin      event.Admin
	standby    standbyWaiter
	redirector redirector
	rescanner  rescanner
	sweeper    sweeper
	claims     claimReporter
	holds      event.HeldKeys

	opaqueRows   bool // Even numeric row ids do not give the order of a key's rows.
	singleWriter bool // Concurrent marks would only wait for each other.
}

// standbyWaiter is a Store on which a commit that its client gave up on is visible before a synchronous standby has it.
type standbyWaiter interface {
	// AwaitStandby returns once the standby has everything that is visible now.
	AwaitStandby(ctx context.Context) error
}

// redirector is a Store that may keep an operator's choice of topic outside the row's topic column.
type redirector interface {
	Redirects(ctx context.Context, rows []event.RowID) (map[event.RowID]string, error)
}

// rescanner is a Store whose reads start at a position, and that can be asked to look below it.
type rescanner interface {
	Rescan(ctx context.Context) error
}

// rowReader is a Store that finds rows by their ids.
type rowReader interface {
	ReadRows(ctx context.Context, ids []string, visit func(*event.EventRow) error) error
}

// sweeper is a Store that slowly scans the table for events that polling has missed, and counts them.
type sweeper interface{ SweepFound() int64 }

// claimReporter is a Store that sets due rows aside when it cannot claim them.
type claimReporter interface{ Unclaimed() []event.Unclaimed }

func resolveStore(store event.Store) *resolvedStore {
	s := &resolvedStore{Store: store}
	s.lanes, _ = store.(event.LaneStore)
	s.admin, _ = store.(event.Admin)
	s.standby, _ = store.(standbyWaiter)
	s.redirector, _ = store.(redirector)
	s.rescanner, _ = store.(rescanner)
	s.sweeper, _ = store.(sweeper)
	s.claims, _ = store.(claimReporter)
	if with, ok := store.(interface{ HeldKeys() event.HeldKeys }); ok {
		s.holds = with.HeldKeys()
	}
	if with, ok := store.(interface{ OpaqueRows() bool }); ok {
		s.opaqueRows = with.OpaqueRows()
	}
	if with, ok := store.(interface{ SingleWriter() bool }); ok {
		s.singleWriter = with.SingleWriter()
	}
	return s
}

// awaitStandby must precede forgetting an event whose mark was found rather than written: a failover could undo it.
func (s *resolvedStore) awaitStandby(ctx context.Context) error {
	if s.standby == nil {
		return nil
	}
	return s.standby.AwaitStandby(ctx)
}

// visitFailed visits at least the FAILED rows with these ids.
func (s *resolvedStore) visitFailed(ctx context.Context, ids []string, visit func(*event.EventRow) error) error {
	if reader, ok := s.Store.(rowReader); ok {
		return reader.ReadRows(ctx, ids, visit)
	}
	page := event.Filter{States: []event.State{event.StateFailed}, Limit: 5000} // A mapped table may have no index on event ids.
	for {
		rows, err := s.admin.List(ctx, page)
		for i := 0; err == nil && i < len(rows); i++ {
			err, page.After = visit(&rows[i]), rows[i].Row
		}
		if err != nil || len(rows) < page.Limit {
			return err
		}
	}
}

// unclaimed lists the due rows that the store has set aside because it cannot claim them.
func (s *resolvedStore) unclaimed() []event.Unclaimed {
	if s.claims == nil {
		return nil
	}
	return s.claims.Unclaimed()
}

func (s *resolvedStore) holdsBack(key string) bool { return s.holds != nil && s.holds.Has(key) }

func (s *resolvedStore) ahead() event.Ahead {
	if s.holds == nil {
		return event.Ahead{}
	}
	return s.holds.Summary()
}

// resolvedSink is a Sink with its optional methods. A field is nil or false if the sink lacks the method.
type resolvedSink struct {
	event.Sink
	sizer         writeSizer
	backlogBatch  int  // A Write may join several reads, up to this many events.
	transactional bool // Each Write is a Kafka transaction.
	awaitsMarks   bool // Someone else holds a key back until its rows are marked.

	throttledSince func(time.Time) bool // See budget.Ramp.
}

// writeSizer is a Sink that asks for smaller writes, as Kafka's do under a quota or on a slow link.
type writeSizer interface {
	// NextWriteBytes limits the next Write, given the size of the last.
	NextWriteBytes(last int64) int64
}

func resolveSink(sink event.Sink) resolvedSink {
	s := resolvedSink{Sink: sink}
	s.sizer, _ = findIn[writeSizer](sink)
	if with, ok := findIn[interface{ Transactional() bool }](sink); ok {
		s.transactional = with.Transactional()
	}
	if with, ok := findIn[interface{ BacklogBatch() int }](sink); ok {
		s.backlogBatch = with.BacklogBatch()
	}
	if with, ok := findIn[interface{ ThrottledSince(at time.Time) bool }](sink); ok {
		s.throttledSince = with.ThrottledSince
	}
	if with, ok := findIn[interface{ AwaitsMarks() bool }](sink); ok {
		s.awaitsMarks = with.AwaitsMarks()
	}
	return s
}

// findIn returns the outermost T in a chain of wrapped sinks.
func findIn[T any](sink event.Sink) (T, bool) {
	found, ok := sink.(T)
	if wrapper, wraps := sink.(interface{ Unwrap() event.Sink }); !ok && wraps {
		return findIn[T](wrapper.Unwrap())
	}
	return found, ok
}
