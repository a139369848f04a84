package logrelay

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/source/cdc"
)

type growingLog struct {
	cdc.Log
	end, asked int
	err        error
}

func (l *growingLog) Barrier(context.Context) (func(cdc.Position) bool, error) {
	end := l.end
	l.asked++
	return func(p cdc.Position) bool { return index(p) >= end }, l.err
}

func TestLogEnds_AReaderThatIsAlwaysBehindStillReleasesScheduledEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ends logEnds
		for log := (&growingLog{end: 100}); log.end < 150; log.end++ {
			ends.ask(t.Context(), &Options{Log: log})
			if got := ends.reached(at(log.end - 20)); log.end < 120 {
				require.Zero(t, got)
			} else {
				require.Equal(t, 20*time.Second, time.Since(got))
			}
			time.Sleep(time.Second)
		}
	})
}

func TestLogEnds_AFailureIsLoggedOnceAndRetriedEverySecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ends logEnds
		var logged strings.Builder
		log := &growingLog{err: errInjected}
		o := &Options{Log: log, Logger: slog.New(slog.NewTextHandler(&logged, nil))}
		for range 30 {
			ends.ask(t.Context(), o)
			require.Zero(t, ends.reached(at(1)))
			time.Sleep(100 * time.Millisecond)
		}
		require.Equal(t, 3, log.asked)
		require.Equal(t, 1, strings.Count(logged.String(), "level=WARN"))
		log.err = nil
		ends.ask(t.Context(), o)
		require.Equal(t, time.Now(), ends.reached(at(1)))
	})
}

type hangingLog struct{ cdc.Log }

func (hangingLog) Barrier(ctx context.Context) (func(cdc.Position) bool, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestLogEnds_AHangingQueryLeavesMostOfTheTimeForPublishing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ends logEnds
		began := time.Now()
		for range 60 {
			ends.ask(t.Context(), &Options{Log: hangingLog{}, Logger: slog.New(slog.DiscardHandler)})
			time.Sleep(time.Second)
		}
		require.Equal(t, time.Minute+3*bookmarkTimeout, time.Since(began))
	})
}

func TestBookmarks_AQuietStreamReleasesNoScheduledEvent(t *testing.T) {
	var b bookmarks
	b.note(cdc.Batch{CaughtUp: true}, time.Time{})
	require.Zero(t, b.Read)
}
