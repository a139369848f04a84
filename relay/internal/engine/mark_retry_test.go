package engine_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/tests/relaytest"
)

var errConstraint = &event.RejectedError{Err: errors.New("constraint violated")}

// rejectingStore does not mark events whose id contains "bad" until it is fixed.
type rejectingStore struct {
	*relaytest.FakeStore
	err     error // nil: the marks miss silently
	fixed   atomic.Bool
	settles atomic.Int64
}

func (s *rejectingStore) Settle(ctx context.Context, outs []event.Outcome) ([]event.RowID, error) {
	s.settles.Add(1)
	var missed []event.RowID
	var rest []event.Outcome
	for _, o := range outs {
		if strings.Contains(o.EventID, "bad") && !s.fixed.Load() {
			missed = append(missed, o.Row)
		} else {
			rest = append(rest, o)
		}
	}
	if len(missed) > 0 && s.err != nil {
		return nil, s.err
	}
	lost, err := s.FakeStore.Settle(ctx, rest)
	return slices.Concat(missed, lost), err
}

func (r *rig) runRejecting(err error) (*life, *rejectingStore) {
	s := &rejectingStore{err: err}
	r.wrap = func(inner *relaytest.FakeStore) event.Store {
		s.FakeStore = inner
		return s
	}
	return r.run(), s
}

func eachClaimMode(t *testing.T, test func(r *rig)) {
	for _, claim := range []event.ClaimMode{event.ClaimSingle, event.ClaimRows, event.ClaimLanes} {
		t.Run(string(claim), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, 1)
				if r.opts.Claim = claim; claim == event.ClaimLanes {
					r.share(1, true)
				}
				test(r)
			})
		})
	}
}

func TestRejectedMark_IsRetriedWithoutResending(t *testing.T) {
	for name, err := range map[string]error{"fails": errConstraint, "misses": nil} {
		t.Run(name, func(t *testing.T) {
			eachClaimMode(t, func(r *rig) {
				r.commit("a-1", "a-bad", "b-1")
				l, store := r.runRejecting(err)
				time.Sleep(3 * time.Minute) // past the claim timeout
				r.commit("a-3")
				time.Sleep(time.Second)
				for _, id := range []string{"a-1", "a-3", "b-1"} {
					require.Equal(r, event.StateSent, r.state(id).State, id)
				}
				require.Equal(r, 1, l.Status().Unmarked)
				require.Contains(r, l.Status().UnmarkedDetail, "a-bad")
				require.Empty(r, l.Status().DatabaseTrouble)
				require.Less(r, store.settles.Load(), int64(70), "retries back off")

				store.fixed.Store(true)
				time.Sleep(6 * time.Second)
				require.Equal(r, event.StateSent, r.state("a-bad").State)
				require.Equal(r, []string{"a-1", "a-bad", "a-3"}, r.ofKey("t", "a"))
				r.idle(l)
				r.end(l)
			})
		})
	}
}

func TestRejectedMark_OfAFailureBlocksOnlyItsKey(t *testing.T) {
	eachClaimMode(t, func(r *rig) {
		r.sink.Answer = func(rec *event.Record, _ int32) *event.Failure {
			if string(rec.Key) == "a" && time.Since(r.start) < 10*time.Second {
				return retriable()
			}
			return nil
		}
		r.commit("a-bad", "a-2", "b-1")
		l, store := r.runRejecting(errConstraint)
		time.Sleep(3 * time.Minute)
		require.Equal(r, []string{"b-1"}, r.arrived("t"))
		require.Equal(r, event.StateSent, r.state("b-1").State)
		require.Contains(r, l.Status().UnmarkedDetail, "to FAILED")

		store.fixed.Store(true)
		time.Sleep(10 * time.Second)
		require.Equal(r, []string{"a-bad", "a-2"}, r.ofKey("t", "a"))
		r.idle(l)
		r.end(l)
	})
}

func TestRejectedMark_FailsUntilDrained(t *testing.T) {
	eachClaimMode(t, func(r *rig) {
		r.opts.UntilDrained = true
		r.commit("a-bad", "b-1")
		l, _ := r.runRejecting(errConstraint)
		require.ErrorContains(r, <-l.done, `cannot mark event "a-bad"`)
		require.ElementsMatch(r, []string{"a-bad", "b-1"}, r.arrived("t"))
	})
}

func TestRejectedMark_IsNotAnOutage(t *testing.T) {
	eachClaimMode(t, func(r *rig) {
		r.commit("a-bad", "a-2")
		l, store := r.runRejecting(errFault)
		time.Sleep(time.Minute)
		require.Zero(r, l.Status().Unmarked)
		require.Equal(r, 2, l.Status().InFlight)
		store.fixed.Store(true)
		r.end(l)
		require.Equal(r, event.StateSent, r.state("a-bad").State)
	})
}

func TestRejectedMark_TooManyPauseReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const events = 12_000
		r := newRig(t, 1)
		r.opts.Batch, r.opts.Logger = 500, nil
		r.commit(many("bad", events, "a", "b")...)
		l, store := r.runRejecting(errConstraint)
		time.Sleep(10 * time.Second)
		require.Contains(t, l.Status().DatabaseTrouble, "reading is paused")
		require.Len(t, r.arrived("t"), l.Status().Unmarked)
		require.Less(t, l.Status().Unmarked, events)
		require.Less(t, store.settles.Load(), int64(events/4), "not a statement for each row")

		store.fixed.Store(true)
		time.Sleep(10 * time.Second)
		require.Empty(t, l.Status().DatabaseTrouble)
		require.Empty(t, r.db.Pending())
		require.Len(t, r.arrived("t"), events)
		r.end(l)
	})
}
