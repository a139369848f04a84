package console

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func startTestJob(js *jobs, run func(context.Context, execution) (outcome, error)) (job, error) {
	p := &plan{Count: 2, run: run}
	js.addPlan(p)
	return js.start(p.ID, "alice", "test", slog.New(slog.DiscardHandler))
}

func runUntilCanceled(ctx context.Context, x execution) (outcome, error) {
	x.Progress(1, true)
	<-ctx.Done()
	time.Sleep(time.Second) // completing the audit entry
	return outcome{Done: 1}, ctx.Err()
}

func TestShutdownCancelsJobsAndWaitsForThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var js jobs
		for range maxRunningJobs {
			_, err := startTestJob(&js, runUntilCanceled)
			require.NoError(t, err)
		}
		_, err := startTestJob(&js, runUntilCanceled)
		require.ErrorContains(t, err, "already running")
		synctest.Wait()
		require.True(t, js.list()[0].Waiting)

		js.close()
		for _, j := range js.list() {
			require.Equal(t, jobStopped, j.State)
		}
		_, err = startTestJob(&js, runUntilCanceled)
		require.ErrorContains(t, err, "shutting down")
	})
}

func TestOldPlansAndFinishedJobsAreDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var js jobs
		defer js.close()
		running, err := startTestJob(&js, runUntilCanceled)
		require.NoError(t, err)
		for range maxJobs {
			_, err := startTestJob(&js, func(context.Context, execution) (outcome, error) { panic("bug") })
			require.NoError(t, err)
			js.addPlan(&plan{})
			synctest.Wait()
		}
		kept := js.list()
		require.Len(t, kept, maxJobs)
		require.Equal(t, jobFailed, kept[0].State)
		require.Equal(t, running.ID, kept[maxJobs-1].ID)
		js.locked(func() { require.Len(t, js.plans, maxPlans) })
		time.Sleep(planLifetime + time.Second)
		js.locked(func() { require.Empty(t, js.plans) })
	})
}

func TestOlderPlansOfOtherRelaysDoNotEvictANewOne(t *testing.T) {
	t.Parallel()
	var js jobs
	js.keepPlan(&plan{ID: "new", ExpiresAt: time.Now().Add(planLifetime)})
	for i := range maxPlans {
		js.keepPlan(&plan{ID: string(rune('A' + i)), ExpiresAt: time.Now().Add(planLifetime / 2)})
	}
	require.NotNil(t, js.findPlan("new"))
	require.Len(t, js.plans, maxPlans)
}
