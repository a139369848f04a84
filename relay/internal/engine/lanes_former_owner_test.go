package engine_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/tests/relaytest"
)

// TestCase_O01_LateVerdict: a relay that has lost its lanes and does not know it yet judges an event that the new owner
// has not read. The owner sees to it that later events of the key wait, whatever the verdict was.
func TestCase_O01_LateVerdict(t *testing.T) {
	for _, verdict := range []event.State{event.StateFailed, event.StateDead} {
		t.Run(string(verdict), func(t *testing.T) {
			sharing(t, 1, 1, func(t *testing.T, r *rig) {
				r.commit("K-1", "K-2", "L-1")
				var fetches atomic.Int64
				r.store.Fault = func(c relaytest.FakeCall) (f relaytest.FakeFault) {
					if c.Op == "Fetch" && fetches.Add(1) == 1 { // the lanes are taken, and nothing of them is read yet
						r.judge("K-1", verdict)
					}
					return f
				}
				ls := r.runAll()
				r.commit("K-3")
				time.Sleep(time.Second)
				require.Equal(t, []string{"L-1"}, r.arrived("t"))
				require.Equal(t, 1, blocked(ls))
				if verdict == event.StateDead {
					r.discard("K-1")
					time.Sleep(5 * time.Second)
					require.Equal(t, []string{"L-1", "K-2", "K-3"}, r.arrived("t"))
				} else {
					time.Sleep(10 * time.Second)
					require.Equal(t, []string{"L-1", "K-1", "K-2", "K-3"}, r.arrived("t"))
				}
				r.end(ls...)
				r.idle(ls...)
			})
		})
	}
}

// TestRelay_VerdictOfLostLane: a relay refuses events and cannot write so while its database is away; half of its lanes go
// to another relay meanwhile, which sends them. What the first then still writes is of its own lanes alone.
func TestRelay_VerdictOfLostLane(t *testing.T) {
	sharing(t, 1, 1, func(t *testing.T, r *rig) {
		silent := func(until time.Duration) func(relaytest.FakeCall) relaytest.FakeFault {
			return func(c relaytest.FakeCall) (f relaytest.FakeFault) {
				if c.Op == "Settle" && time.Since(r.start) < until {
					f.Before = errFault
				}
				return f
			}
		}
		ids := many("e", 40, "a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m", "n", "o", "p", "q", "r", "s", "t")
		r.store.Fault = silent(40 * time.Second)
		r.refuse(func(string) *event.Failure { return permanent() })
		first := r.run()
		r.commit(ids...)
		time.Sleep(time.Second)

		r.refuse(func(string) *event.Failure { return nil })
		r.store.Fault = silent(time.Minute)
		second := r.run()
		time.Sleep(50 * time.Second)
		sent := r.arrived("t")
		require.NotEmpty(t, sent, "the second has lanes")
		require.Less(t, len(sent), len(ids), "and so has the first")
		for _, id := range sent {
			require.Equal(t, event.StateNew, r.state(id).State, id)
		}
		time.Sleep(20 * time.Second)
		for _, id := range sent {
			require.Equal(t, event.StateSent, r.state(id).State, id)
		}
		r.end(first, second)
	})
}

// judge writes a verdict on an event as a relay does that had read it when the lanes were its own.
func (r *rig) judge(id string, s event.State) {
	o := r.store
	o.Fault, o.Claim, o.Relay = nil, r.opts.Claim, "late"
	late := r.db.Open(o)
	lost, err := late.Settle(context.Background(), []event.Outcome{{
		Row: r.state(id).ID, EventID: id, From: event.StateNew, State: s, Attempt: true, RetryAfter: 8 * time.Second, LastError: "refused",
	}})
	require.NoError(r, err)
	require.Empty(r, lost)
}

func TestRelay_LateAcknowledgementLeavesADiscardedRowAlone(t *testing.T) {
	virtual(t, 1, func(t *testing.T, r *rig) {
		r.share(1, false)
		r.sink.Silence = r.silentUntil("", time.Minute)
		r.commit("K-1")
		l := r.run()
		time.Sleep(30 * time.Second)
		r.db.Edit("K-1", relaytest.Edit{State: new(event.StateDead), LastError: new("discarded: by hand")})
		time.Sleep(time.Minute)
		r.end(l)
		require.Equal(t, []string{"K-1"}, r.arrived("t"))
		require.Equal(t, event.StateDead, r.state("K-1").State)
	})
}

func TestRelay_LateAcknowledgementOverridesAFormerOwnersDeadMark(t *testing.T) {
	virtual(t, 1, func(t *testing.T, r *rig) {
		r.share(1, false)
		r.sink.Silence = r.silentUntil("", time.Minute)
		r.commit("K-1")
		l := r.run()
		time.Sleep(30 * time.Second)
		r.db.Edit("K-1", relaytest.Edit{State: new(event.StateDead), LastError: new("too large")})
		time.Sleep(time.Minute)
		r.end(l)
		require.Equal(t, []string{"K-1"}, r.arrived("t"))
		require.Equal(t, event.StateSent, r.state("K-1").State)
	})
}
