package engine_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/tests/enginetest"
)

// farStore is a store whose answers take their time, and are lost when the caller does not wait for them.
type farStore struct {
	event.Store
	away time.Duration
}

func (s *farStore) Fetch(ctx context.Context, f event.Fetch) (event.Fetched, error) {
	got, err := s.Store.Fetch(context.WithoutCancel(ctx), f)
	select {
	case <-time.After(s.away):
		return got, err
	case <-ctx.Done():
		return event.Fetched{}, ctx.Err()
	}
}

// TestCase_C09_EndInTheClaim: rows are claimed while the relay is told to end. They are released, and do
// not stay SENDING until the claim timeout; a database that has gone silent does not hold up the end.
func TestCase_C09_EndInTheClaim(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		away time.Duration
		want event.State
	}{"answered": {time.Second, event.StateNew}, "silent": {time.Hour, event.StateSending}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, 1)
				so := r.store
				so.Claim = event.ClaimRows
				o := r.opts
				o.Claim, o.Store, o.Flows = event.ClaimRows, &farStore{r.db.Open(so), c.away}, []event.Sink{r.kafka.Sink(r.sink)}
				r.commit("K-1", "K-2")
				ctx, cancel := context.WithCancel(t.Context())
				time.AfterFunc(500*time.Millisecond, cancel)
				began := time.Now()
				require.NoError(t, enginetest.New(o).Run(ctx))
				require.LessOrEqual(t, time.Since(began), 3*time.Second)
				require.Equal(t, c.want, r.state("K-1").State)
				require.Zero(t, r.state("K-1").Attempts)
			})
		})
	}
}
