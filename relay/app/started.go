package app

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/broker/cluster"
	"github.com/postrider/postrider/relay/internal/broker/control"
	"github.com/postrider/postrider/relay/internal/broker/lanes"
	"github.com/postrider/postrider/relay/internal/broker/topics"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/store"
)

// A rolling update stops the old relay once the new one passes /readyz?started, so that needs the checks of a takeover.
// They run beside the engine and never stop it, and none waits for a lock, slot or lane that the old relay holds.

// lookAgain is the first pause before asking again how far the engine has come.
const lookAgain = 10 * time.Millisecond

// A locked or overloaded table is slow to sample. The first attempt is short, because it delays the first event.
const (
	firstSampleTimeout = 500 * time.Millisecond
	sampleTimeout      = 5 * time.Second
)

var errStarting = errors.New("the startup checks have not finished")

// startResult is the latest result of the checks. Once they have passed, they are not repeated.
type startResult struct{ latest atomic.Pointer[error] }

func (s *startResult) set(err error) { s.latest.Store(&err) }

func (s *startResult) get() error {
	if err := s.latest.Load(); err != nil {
		return *err
	}
	return errStarting
}

// start follows one relay from its creation until it works.
type start struct {
	*app
	engine *relay.Relay
	group  *cluster.Group // It is nil without lanes.
	reader *logReader     // It is nil in the marking modes.

	canTakeOver  bool
	recentTopics []string // They are from the last sample that could be read.
}

func (a *app) newStart(engine *relay.Relay, group relay.Lanes, reader *logReader) *start {
	s := &start{app: a, engine: engine, reader: reader}
	if s.group, _ = group.(*cluster.Group); s.group != nil {
		a.member.Store(&s.group.Topic().Run)
	}
	return s
}

// watch runs the checks, and records when the relay works, until stop is called.
func (s *start) watch(ctx context.Context) (stop func()) {
	if s.o.UntilDrained { // Such a run replaces no other, and may be over before the checks.
		s.started.set(nil)
		s.o.Notify("READY=1")
		return func() {}
	}
	if s.group != nil && s.started.get() != nil {
		// The result must be known when the relay joins the group. It is reported later.
		early, cancel := context.WithTimeout(ctx, slowAnswer)
		_ = s.sampleTopics(early, firstSampleTimeout)
		_ = s.checkWrite(early)
		cancel()
	}
	stopWatching := background(ctx, s.run)
	return func() {
		stopWatching()
		s.noteWorking()
	}
}

func (s *start) run(ctx context.Context) {
	if s.canTakeOver = s.started.get() == nil || s.pass(ctx, s.checkTakeover); !s.canTakeOver {
		return
	}
	// A service manager kills a relay that is not ready in time, and one denied topic does not stop the others.
	s.o.Notify("READY=1")
	var checking sync.WaitGroup
	defer checking.Wait()
	checking.Go(func() {
		if s.started.get() != nil && s.pass(ctx, s.checkTopics) {
			s.started.set(nil)
		}
	})
	for pause := lookAgain; !s.noteWorking() && sleep(ctx, pause); {
		pause = min(2*pause, firstWait)
	}
}

// pass repeats a check until it succeeds, and returns false if ctx ends first.
func (s *start) pass(ctx context.Context, check func(context.Context) error) bool {
	var logged string
	for pause, wait := lookAgain, firstWait; ; {
		err := check(ctx)
		if ctx.Err() != nil {
			return false
		}
		if err == nil {
			if logged != "" {
				s.log.Info("the startup check now passes")
			}
			return true
		}
		s.started.set(err)
		if errors.Is(err, errStarting) || errors.Is(err, lanes.ErrUnchecked) {
			sleep(ctx, pause)
			pause = min(2*pause, firstWait)
			continue
		}
		if wait > firstWait && err.Error() != logged { // After the first failure, the engine may exit with the same error.
			logged = err.Error()
			s.log.Warn("a startup check fails, so this relay does not report that it has started", "error", logged)
		}
		sleep(ctx, wait)
		wait = min(2*wait, longestWait)
	}
}

// checkTakeover finds what would make the relay exit once it is alone. Opening the table has checked its privileges, and
// guardAgainstCopies the binding of a relay without lanes.
func (s *start) checkTakeover(ctx context.Context) (err error) {
	switch status := s.engine.Status(); {
	case !status.Active && status.StandbyFor == "":
		return errStarting
	case s.group == nil:
	case status.Active:
		err = s.group.Checked(ctx)
	default:
		err = s.group.CheckAhead(ctx)
	}
	if err != nil || s.reader == nil { // A relay that marks rows polls if it cannot read the log.
		return err
	}
	return s.reader.checkTakeover(ctx)
}

// checkTopics takes a new sample each time, so that one sent event ends the wait for a topic that was retired.
func (s *start) checkTopics(ctx context.Context) error {
	unread := s.sampleTopics(ctx, sampleTimeout)
	err := s.checkWrite(ctx)
	if err == nil && unread != nil && s.recentTopics == nil && ctx.Err() == nil {
		s.log.Info("the startup check leaves out the topics of recently sent events", "reason", unread.Error())
	}
	return err
}

// sampleTopics uses this relay's routes and not the rows' receipts, because a rollout may rename the topics. Unsent events do not
// count, or one bad row would hold up every rollout.
func (s *start) sampleTopics(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	rows, err := store.RecentlySent(ctx, *s.outbox.Load())
	if err == nil {
		s.recentTopics = ops.RoutedTopics(&s.cfg.Config, rows)
	}
	return err
}

func (s *start) checkWrite(ctx context.Context) error {
	check := func(t *control.Topic) error { return topics.CheckWrite(ctx, t.Conn, s.knownTopics(), s.recentTopics) }
	if s.group != nil {
		err := check(s.group.Topic())
		s.group.DeclineLanes(relay.AsSetup(err) != nil)
		return err
	}
	return s.kafka.WithControlTopic(s.cfg.Outbox.Name, nil, check)
}

// noteWorking reports whether the relay works, and if so records that.
func (s *start) noteWorking() bool {
	if !s.works() {
		return false
	}
	s.hasAccess()
	return true
}

// works reports whether the relay has got past all that can fail a first start, or stands by and would.
func (s *start) works() bool {
	switch status := s.engine.Status(); {
	case status.StandbyFor != "":
		return s.canTakeOver
	case s.reader != nil:
		return s.reader.streamed.Load() || s.canTakeOver && s.reader.standby.Load()
	case s.group != nil:
		return s.group.Joined()
	default:
		return status.Active
	}
}
