package relaytest

import (
	"context"
	"math"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/keyhold"
)

// plainTable has the methods of event.Store for what the fake's table lacks: a standby, redirects, a sweep and rows that wait.
type plainTable struct{}

func (plainTable) AwaitStandby(context.Context) error { return nil }
func (plainTable) Rescan(context.Context) error       { return nil }
func (plainTable) SweepFound() int64                  { return 0 }
func (plainTable) Unclaimed() []event.Unclaimed       { return nil }
func (plainTable) HeldKeys() event.HeldKeys           { return new(keyhold.Holds) }
func (plainTable) OpaqueRows() bool                   { return false }
func (plainTable) SingleWriter() bool                 { return false }

func (plainTable) Redirects(context.Context, []event.RowID) (map[event.RowID]string, error) {
	return nil, nil
}

// fastLink has the methods of event.Sink for a cluster without quotas.
type fastLink struct{}

func (fastLink) NextWriteBytes(int64) int64    { return math.MaxInt64 }
func (fastLink) ThrottledSince(time.Time) bool { return false }

// Transactional implements event.Sink.
func (*FakeSink) Transactional() bool { return false }

// Transactional implements event.Sink.
func (*FakeTransactions) Transactional() bool { return true }
