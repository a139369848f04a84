package engine_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/tests/relaytest"
)

// quietStore does not report blocking rows from Fetch, which would hide a relay that has forgotten one.
type quietStore struct{ *relaytest.FakeStore }

func (s quietStore) Fetch(ctx context.Context, f event.Fetch) (event.Fetched, error) {
	got, err := s.FakeStore.Fetch(ctx, f)
	got.Doubts = nil
	return got, err
}

// failFirst commits K-1, which fails once and is due again in ten minutes, and returns the running relay.
func (r *rig) failFirst() *life {
	r.wrap = func(s *relaytest.FakeStore) event.Store { return quietStore{s} }
	r.opts.Retry = event.Backoff{Initial: 10 * time.Minute}
	r.refuse(func(id string) *event.Failure {
		if id == "K-1" && time.Since(r.start) < time.Minute {
			return retriable()
		}
		return nil
	})
	r.commit("K-1")
	l := r.run()
	time.Sleep(30 * time.Second)
	require.Equal(r, event.StateFailed, r.state("K-1").State)
	return l
}

func (r *rig) requireSecondWaits(l *life) {
	r.commit("K-2")
	time.Sleep(time.Minute)
	require.Empty(r, r.arrived("t"))
	time.Sleep(time.Hour)
	r.end(l)
	require.Equal(r, []string{"K-1", "K-2"}, r.arrived("t"))
}

func TestRelay_KeyStaysBlockedAfterARestart(t *testing.T) {
	virtual(t, 1, func(_ *testing.T, r *rig) {
		r.end(r.failFirst())
		r.requireSecondWaits(r.run())
	})
}

func TestRelay_KeyStaysBlockedAfterATakeover(t *testing.T) {
	virtual(t, 1, func(_ *testing.T, r *rig) {
		r.share(1, false)
		r.end(r.failFirst())
		r.requireSecondWaits(r.run())
	})
}

// The repeated mark finds the row changed, which must not be taken for a sign that the event is out of the way.
func TestRelay_KeyStaysBlockedWhenTheReplyToAMarkIsLost(t *testing.T) {
	virtual(t, 1, func(_ *testing.T, r *rig) {
		var lost atomic.Bool
		r.store.Fault = func(c relaytest.FakeCall) (f relaytest.FakeFault) {
			if c.Op == "Settle" && !lost.Swap(true) {
				f.After = errors.New("connection reset")
			}
			return f
		}
		r.requireSecondWaits(r.failFirst())
	})
}

// overtakenStore lets other software write between a read and the search for blocking rows that follows it.
type overtakenStore struct {
	*relaytest.FakeStore
	afterRead func()
}

func (s overtakenStore) Fetch(ctx context.Context, f event.Fetch) (event.Fetched, error) {
	got, err := s.FakeStore.Fetch(ctx, f)
	if len(got.Events) > 0 && got.Events[0].ID == "A-1" {
		s.afterRead()
	}
	return got, err
}

func TestRelay_RowThatFailsElsewhereJustAfterAReadKeepsItsPlace(t *testing.T) {
	for name, c := range map[string]struct {
		edit relaytest.Edit
		want []string
	}{
		"due":     {relaytest.Edit{State: new(event.StateFailed), DueIn: new(-time.Second)}, []string{"K-1", "K-2", "K-3"}},
		"not due": {relaytest.Edit{State: new(event.StateFailed), DueIn: new(time.Hour)}, []string{"K-1"}},
		"dead":    {relaytest.Edit{State: new(event.StateDead)}, []string{"K-1"}},
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, 1, func(t *testing.T, r *rig) {
				write := sync.OnceFunc(func() {
					r.commit("K-1", "K-2", "K-3")
					r.db.Edit("K-2", c.edit)
				})
				r.wrap = func(s *relaytest.FakeStore) event.Store { return overtakenStore{s, write} }
				l := r.run()
				time.Sleep(time.Minute)
				r.commit("A-1") // A retry that the relay did not expect makes it search for blocking rows.
				r.db.Edit("A-1", relaytest.Edit{State: new(event.StateFailed), DueIn: new(-time.Second)})
				time.Sleep(time.Minute)
				r.end(l)
				require.Equal(t, c.want, r.ofKey("t", "K"))
			})
		})
	}
}
