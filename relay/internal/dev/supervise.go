package dev

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/console/access"
	"github.com/postrider/postrider/relay/internal/run"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/task"
)

// explainAfter is how long an error must last during a pause to be shown. A migration causes many that soon pass.
const explainAfter = 5 * time.Second

// supervisor runs one engine after another. Between two, it waits for the database and applies the guard's rule again.
type supervisor struct {
	*session
	log  *plainLog
	sent atomic.Bool // An event has been published since the last look.

	worked, paused atomic.Bool
}

// relay runs the relay and the console until ctx ends.
func (s *session) relay(ctx context.Context) error {
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	cfg, v := s.at.Config, &supervisor{session: s, log: &plainLog{}}
	defer task.Background(context.WithoutCancel(ctx), func(ctx context.Context) { v.log.run(ctx, s.Warn) })()
	logger := s.Invocation.Logger(v.log.logger(cfg.Log.Level))
	if cfg.Log.Format != "auto" {
		logger = s.Logger(&cfg.Config)
	}
	firstScreen := sync.OnceFunc(func() { close(s.ready) })
	events := observer{feed: s.feed, commands: s.Invocation, sent: &v.sent, ready: func() {
		v.worked.Store(true)
		if firstScreen(); v.paused.Swap(false) {
			v.log.mute(false)
			s.feed.say("resumed   publishing from " + cfg.Outbox.Table)
		}
	}}
	signIn := func(_ string, control *access.Control) {
		s.at.Console = "http://" + cfg.HTTP.Listen + "/sign-in?token=" + control.Generate("dev", access.Operator)
	}
	err := run.Single(running, run.Options{Config: &cfg.Config, Logger: logger, Invocation: s.Invocation, Version: s.Version, Revision: s.Revision, OnConsole: signIn, Dev: &run.Dev{
		Supervise: v.supervise,
		Admit:     func(ctx context.Context, opened store.Queue) error { return s.pin.Hold(ctx, opened) },
		Events:    events,
		Lanes:     events.LanesOwned,
		Standby:   func() { stop(errOtherRelay) },
	}})
	if ctx.Err() == nil && running.Err() != nil {
		return context.Cause(running)
	}
	return err
}

func (v *supervisor) supervise(ctx context.Context, engine func(context.Context) error) error {
	var trouble lastingError
	for {
		err := v.runEngine(ctx, engine)
		switch {
		case v.dir.isGone():
			v.log.mute(true)
			return nil
		case ctx.Err() != nil:
			if err == nil && !v.paused.Load() && !errors.Is(context.Cause(ctx), errOtherRelay) {
				v.rememberProgress(ctx)
			}
			return nil
		case !v.worked.Load(): // The first screen has not been shown, so this is a failed start.
			return err
		case !v.paused.Swap(true):
			v.log.mute(true)
			trouble = lastingError{}
			v.feed.say("paused    the database was reset or has stopped; the broker stays up, and publishing resumes when " + v.loaded.Outbox.Table + " is back")
		default:
			v.explain(&trouble, err)
		}
		if err := v.awaitTable(ctx, &trouble); err != nil || ctx.Err() != nil {
			return err
		}
	}
}

// runEngine also ends the engine if its table is gone or replaced. By itself it would keep trying, or take the new one unchecked.
func (v *supervisor) runEngine(ctx context.Context, engine func(context.Context) error) error {
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	pin, justSent := v.pin, false
	defer task.Background(running, task.Repeat(watchInterval, func(ctx context.Context) time.Duration {
		checking, cancel := context.WithTimeout(ctx, explainAfter)
		defer cancel()
		if err := pin.Check(checking); err != nil && checking.Err() == nil { // A migration's lock only delays the answer.
			v.log.mute(true)
			stop(err)
		}
		// After a kill, a broker in memory cannot show which rows it has sent. Marks come a moment after their events.
		wasSent := justSent
		if justSent = v.sent.Swap(false); InMemory && (justSent || wasSent) {
			v.rememberProgress(ctx)
		}
		return watchInterval
	}))()
	err := engine(running)
	if ctx.Err() == nil && running.Err() != nil {
		return context.Cause(running)
	}
	return err
}

// awaitTable returns nil once the next engine can start, or ctx has ended. It holds no connection between its attempts, because
// PostgreSQL would refuse to drop the database.
func (v *supervisor) awaitTable(ctx context.Context, trouble *lastingError) error {
	for passed := false; task.Sleep(ctx, watchInterval); {
		found, err := v.inspect(ctx, false)
		switch setup := diagnosis.As(err); {
		case errors.Is(err, errOtherServer), errors.Is(err, errOtherRelay), errors.Is(err, errLogOnly):
			return err
		case setup != nil && setup.Kind == diagnosis.NotFound && v.ownsDatabase():
			err = cmp.Or(v.CreateTables(ctx, v.loaded), err)
		case err == nil && found.Reason != "":
			return diagnosis.Conflict.New("database", "is back, but may not be for development. "+found.Reason).Say(startAgain)
		case err == nil && passed: // The first look may have come in the middle of a migration.
			if err = v.bind(ctx); err == nil || errors.Is(err, errOtherServer) {
				return err
			}
		}
		if passed = err == nil; !passed && ctx.Err() == nil {
			v.explain(trouble, err)
		}
	}
	return nil
}

// lastingError follows what keeps a pause from ending.
type lastingError struct {
	text  string
	since time.Time
	shown bool
}

// explain shows an error once it has lasted, unless the line about the pause already covers it.
func (v *supervisor) explain(trouble *lastingError, err error) {
	setup := diagnosis.As(err)
	switch {
	case err == nil, errors.Is(err, store.ErrPinBroken), setup != nil && (setup.Kind == diagnosis.NotFound || setup.Kind == diagnosis.Unreachable):
		*trouble = lastingError{}
	case err.Error() != trouble.text:
		*trouble = lastingError{text: err.Error(), since: time.Now()}
	case !trouble.shown && time.Since(trouble.since) >= explainAfter:
		trouble.shown = true
		v.feed.say("paused    " + oneLine(trouble.text))
	}
}
