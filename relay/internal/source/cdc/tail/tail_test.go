package tail

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/task"
)

const configured = 500 * time.Millisecond

// fixture is the poller, table and stream of a running Follower.
type fixture struct {
	stream chan error // nil is a commit

	mu      sync.Mutex
	status  event.Status
	counts  event.Counts
	reports []error
	wakes   int
}

func (x *fixture) with(f func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	f()
}

func (x *fixture) SetPollInterval(d time.Duration) {
	x.with(func() { x.status.PollInterval = cmp.Or(d, configured) })
}

func (x *fixture) Status() (s event.Status) {
	x.with(func() { s = x.status })
	return s
}

func (x *fixture) intervalAfter(d time.Duration) time.Duration {
	time.Sleep(d)
	synctest.Wait()
	return x.Status().PollInterval
}

// follow starts a Follower on an empty table that takes a second to count.
func follow(t *testing.T) *fixture {
	none := event.Count{Exact: true}
	x := &fixture{stream: make(chan error), status: event.Status{Active: true, PollInterval: configured},
		counts: event.Counts{New: none, Sending: none, Failed: none, Dead: none}}
	f := &Follower{
		Poller: x, Logger: slog.New(slog.DiscardHandler),
		Wake:   func() { x.with(func() { x.wakes++ }) },
		Report: func(err error) { x.with(func() { x.reports = append(x.reports, err) }) },
		Counts: func(ctx context.Context, _ int) (n event.Counts, _ error) {
			x.with(func() { n = x.counts })
			task.Sleep(ctx, time.Second)
			return n, nil
		},
		Watch: func(ctx context.Context, ready, committed func()) error {
			for ready(); ; committed() {
				select {
				case <-ctx.Done():
					return ctx.Err()
				case err := <-x.stream:
					if err != nil {
						return err
					}
				}
			}
		},
	}
	go f.Run(t.Context())
	return x
}

func TestFollower_UnsentRowsKeepTheConfiguredInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := follow(t)
		for _, state := range []*event.Count{&x.counts.New, &x.counts.Sending, &x.counts.Failed, &x.counts.Dead} {
			require.Equal(t, idlePoll, x.intervalAfter(time.Minute))
			x.with(func() { state.Value = 1 })
			x.stream <- nil
			require.Equal(t, configured, x.intervalAfter(0))
			require.Equal(t, configured, x.intervalAfter(time.Minute))
			x.with(func() { state.Value = 0 })
		}
	})
}

func TestFollower_CommitDuringTheCountIsNotIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := follow(t)
		time.Sleep(2*idleAfter + time.Second/2)
		x.with(func() { x.counts.New.Value = 1 })
		x.stream <- nil
		require.Equal(t, configured, x.intervalAfter(time.Minute))
	})
}

func TestFollower_FallsBackAndRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, cause := follow(t), errors.New("connection reset")
		require.Equal(t, idlePoll, x.intervalAfter(time.Minute))
		x.stream <- cause
		require.Equal(t, configured, x.intervalAfter(0))
		require.Equal(t, idlePoll, x.intervalAfter(time.Minute))
		require.Equal(t, []error{errConnecting, nil, cause, nil}, x.reports)
		require.Equal(t, 3, x.wakes, "commits between streams are not announced")
	})
}

func TestFollower_ReopensASilentStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := follow(t)
		require.Equal(t, idlePoll, x.intervalAfter(time.Minute))
		x.with(func() { x.status.LastAck = time.Now() })
		require.Equal(t, configured, x.intervalAfter(idleAfter+firstRetry))
		require.Equal(t, []error{errConnecting, nil, errUnannounced, nil}, x.reports)
	})
}
