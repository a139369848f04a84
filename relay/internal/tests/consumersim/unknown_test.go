//go:build synctests

package consumersim

import (
	"context"
	"database/sql"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer"
)

func meetsANewType(policy consumer.Unknown) func(context.Context) error {
	return func(ctx context.Context) error {
		return fmt.Errorf("route: %w", consumer.TypesOr(policy)(ctx, nil, consumer.Event{Type: "Refunded"}))
	}
}

func TestRetryUnknown_OutlastsADeployIfRetryIsUnset(t *testing.T) {
	for _, kind := range []string{"Handler", "BatchHandler"} {
		withService(t, kind, 0, 1, func(s *service) {
			var runs atomic.Int32
			handle := func(ctx context.Context) error { runs.Add(1); return meetsANewType(consumer.RetryUnknown)(ctx) }
			if o := (consumer.Options{Group: group}); kind == "Handler" {
				s.consume(o, handle)
			} else {
				o.BatchHandler = func(ctx context.Context, _ *sql.Tx, _ []consumer.Event) error { return handle(ctx) }
				s.consume(o, nil)
			}
			time.Sleep(12 * time.Minute)
			require.Zero(s.t, s.dead.Load())
			time.Sleep(5 * time.Minute)
			require.EqualValues(s.t, 1, s.dead.Load())
			require.EqualValues(s.t, consumer.PatientRetry().Attempts, runs.Load())
		})
	}
}

func TestRetryUnknown_MovesOnAtOnceIfThereAreRetryTopics(t *testing.T) {
	withService(t, "two topics", 0, 1, func(s *service) {
		var runs atomic.Int32
		o := consumer.Options{Group: group, RetryTopics: []consumer.RetryTopic{{Delay: time.Minute}, {Delay: 2 * time.Minute}}}
		s.consume(o, func(ctx context.Context) error { runs.Add(1); return meetsANewType(consumer.RetryUnknown)(ctx) })
		time.Sleep(50 * time.Second)
		require.EqualValues(s.t, 3, runs.Load(), "the event waits in the first retry topic")
		require.Zero(s.t, s.dead.Load())
		time.Sleep(3 * time.Minute)
		require.EqualValues(s.t, 1, s.dead.Load())
	})
}

func TestRetryUnknown_LeavesAnExplicitRetryAndOtherFailuresAlone(t *testing.T) {
	for name, c := range map[string]struct {
		retry  consumer.Retry
		handle func(context.Context) error
		runs   int32
	}{
		"explicit attempts": {consumer.Retry{Attempts: 3}, meetsANewType(consumer.RetryUnknown), 3},
		"explicit delay":    {consumer.Retry{Initial: time.Second}, meetsANewType(consumer.RetryUnknown), 3},
		"RefuseUnknown":     {consumer.Retry{}, meetsANewType(consumer.RefuseUnknown), 1},
		"a failing handler": {consumer.Retry{Attempts: 3}, func(context.Context) error { return errNotYet }, 3},
	} {
		withService(t, name, 0, 1, func(s *service) {
			var runs atomic.Int32
			s.consume(consumer.Options{Group: group, Retry: c.retry}, func(ctx context.Context) error { runs.Add(1); return c.handle(ctx) })
			time.Sleep(20 * time.Second)
			require.EqualValues(s.t, 1, s.dead.Load())
			require.Equal(s.t, c.runs, runs.Load())
		})
	}
	withService(t, "Hold reports the event at once", 0, 1, func(s *service) {
		c := s.consume(consumer.Options{Group: group, OnFailure: consumer.Hold}, meetsANewType(consumer.RetryUnknown))
		time.Sleep(10 * time.Second)
		require.ErrorContains(s.t, c.Ready(), "is held")
	})
}
