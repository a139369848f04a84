package logrelay

import (
	"context"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/source/cdc"
)

const (
	askForEndEvery = time.Second
	maxLogEnds     = 300 // A reader that is further behind goes by the creation times of its events.
)

// logEnds finds out up to what time the log has been read, so that a scheduled event cannot pass earlier events of its key.
// A quiet stream proves nothing, since it may be stalled. So the server is asked where its log ends.
type logEnds struct {
	pending []logEnd // The oldest comes first.
	nextAsk time.Time
	failing bool
}

// logEnd is the end of the log at one time.
type logEnd struct {
	at     time.Time
	passed func(cdc.Position) bool
}

// ask adds the current end, at most once a second. It runs in the publishing loop, so after a failure it pauses
// for ten times as long as the query took.
func (e *logEnds) ask(ctx context.Context, o *Options) {
	now := time.Now()
	if now.Before(e.nextAsk) {
		return
	}
	asking, cancel := context.WithTimeout(ctx, bookmarkTimeout)
	defer cancel()
	passed, err := o.Log.Barrier(asking)
	pause := askForEndEvery
	if err == nil {
		e.pending = append(e.pending[max(0, len(e.pending)+1-maxLogEnds):], logEnd{now, passed})
	} else {
		pause = max(pause, 10*time.Since(now))
		if !e.failing && ctx.Err() == nil {
			o.Logger.Warn("cannot find the end of the log; scheduled events may be delayed", "error", err)
		}
	}
	e.nextAsk, e.failing = time.Now().Add(pause), err != nil
}

// reached returns the time of the latest end that a position has newly passed, or the zero time. An older one may never be
// passed, if the table was changed meanwhile.
func (e *logEnds) reached(done cdc.Position) time.Time {
	for i, end := range slices.Backward(e.pending) {
		if end.passed(done) {
			e.pending = e.pending[i+1:]
			return end.at
		}
	}
	return time.Time{}
}
