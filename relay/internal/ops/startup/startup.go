// Package startup decides when a relay passes /readyz?started. A rolling update then stops the old relay, so that needs the
// checks of a takeover. They run beside the engine and never stop it, and none waits for a lock, slot or lane that the old
// relay holds.
package startup

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/lanes"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/store/logonly"
	"github.com/postrider/postrider/relay/internal/task"
)

// lookAgain is the first pause before asking again how far the engine has come.
const lookAgain = 10 * time.Millisecond

// A locked or overloaded table is slow to sample. The first attempt is short, because it delays the first event.
const (
	firstSampleTimeout = 500 * time.Millisecond
	earlyTimeout       = 3 * time.Second
	sampleTimeout      = 5 * time.Second
)

// Checks follows one engine from its creation until it works.
type Checks struct {
	Config    *config.Config
	Kafka     *cluster.Access
	Outbox    store.Outbox
	Group     *cluster.Group  // It is nil without lanes.
	Reader    *logonly.Reader // It is nil in the marking modes.
	Condition *condition.Tracker
	Log       *slog.Logger
	OnReady   func() // The relay could take over.
	OnWorking func() // It has got past all that can fail a first start.

	canTakeOver  bool
	couldWriteAt time.Time
	recentTopics []string // They are from the last sample that could be read.
}

func (c *Checks) passed() bool { return c.Condition.Get().Checks == nil }

// Start must precede the engine's Run. The checks go on until stop is called.
func (c *Checks) Start(ctx context.Context) (stop func()) {
	if c.Group != nil && !c.passed() {
		// The result must be known when the relay joins the group. It is checked again later, unless it is a recent success.
		early, cancel := context.WithTimeout(ctx, earlyTimeout)
		if errors.Join(c.sampleTopics(early, firstSampleTimeout), c.checkWrite(early), early.Err()) == nil {
			c.couldWriteAt = time.Now()
		}
		cancel()
	}
	stopWatching := task.Background(ctx, c.run)
	return func() {
		stopWatching()
		c.noteWorking()
	}
}

func (c *Checks) run(ctx context.Context) {
	if c.canTakeOver = c.passed() || c.pass(ctx, c.checkTakeover); !c.canTakeOver {
		return
	}
	// A service manager kills a relay that is not ready in time, and one denied topic does not stop the others.
	c.OnReady()
	var checking sync.WaitGroup
	defer checking.Wait()
	checking.Go(func() {
		if c.passed() || time.Since(c.couldWriteAt) < earlyTimeout || c.pass(ctx, c.checkTopics) {
			c.Condition.SetChecks(nil)
		}
	})
	for pause := lookAgain; !c.noteWorking() && task.Sleep(ctx, pause); {
		pause = min(2*pause, task.FirstWait)
	}
}

// pass repeats a check until it succeeds, and returns false if ctx ends first.
func (c *Checks) pass(ctx context.Context, check func(context.Context) error) bool {
	var logged string
	for pause, wait := lookAgain, task.FirstWait; ; {
		err := check(ctx)
		if ctx.Err() != nil {
			return false
		}
		if err == nil {
			if logged != "" {
				c.Log.Info("the startup check now passes")
			}
			return true
		}
		c.Condition.SetChecks(err)
		if errors.Is(err, condition.ErrUnchecked) || errors.Is(err, lanes.ErrUnchecked) {
			task.Sleep(ctx, pause)
			pause = min(2*pause, task.FirstWait)
			continue
		}
		if wait > task.FirstWait && err.Error() != logged { // After the first failure, the engine may exit with the same error.
			logged = err.Error()
			c.Log.Warn("a startup check fails, so this relay does not report that it has started", "error", err)
		}
		task.Sleep(ctx, wait)
		wait = min(2*wait, task.LongestWait)
	}
}

// checkTakeover finds what would make the relay exit once it is alone. Opening the table has checked its privileges, and
// assembling the binding of a relay without lanes.
func (c *Checks) checkTakeover(ctx context.Context) (err error) {
	switch status := c.Condition.Get().Engine; {
	case !status.Active && status.StandbyFor == "":
		return condition.ErrUnchecked
	case c.Group == nil:
	case status.Active:
		err = c.Group.Checked(ctx)
	default:
		err = c.Group.CheckAhead(ctx)
	}
	if err != nil || c.Reader == nil { // A relay that marks rows polls if it cannot read the log.
		return err
	}
	return c.Reader.CheckTakeover(ctx)
}

// checkTopics takes a new sample each time, so that one sent event ends the wait for a topic that was retired.
func (c *Checks) checkTopics(ctx context.Context) error {
	unread := c.sampleTopics(ctx, sampleTimeout)
	err := c.checkWrite(ctx)
	if err == nil && unread != nil && c.recentTopics == nil && ctx.Err() == nil {
		c.Log.Info("the startup check leaves out the topics of recently sent events", "reason", unread.Error())
	}
	return err
}

// sampleTopics uses this relay's routes and not the rows' receipts, because a rollout may rename the topics. Unsent events do not
// count, or one bad row would hold up every rollout.
func (c *Checks) sampleTopics(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	rows, err := store.RecentlySent(ctx, c.Outbox)
	if err == nil {
		c.recentTopics = ops.RoutedTopics(c.Config, rows)
	}
	return err
}

func (c *Checks) checkWrite(ctx context.Context) error {
	check := func(t *control.Topic) error {
		return topics.CheckWrite(ctx, t.Conn, ops.ConfiguredTopics(c.Config).Checked, c.recentTopics)
	}
	if c.Group != nil {
		err := check(c.Group.Topic())
		c.Group.DeclineLanes(diagnosis.As(err) != nil)
		return err
	}
	return c.Kafka.WithControlTopic(c.Config.Outbox.Name, nil, check)
}

// noteWorking reports whether the relay works, and if so records that.
func (c *Checks) noteWorking() bool {
	if !c.works() {
		return false
	}
	c.OnWorking()
	return true
}

// works reports whether the relay has got past all that can fail a first start, or stands by and would.
func (c *Checks) works() bool {
	switch status := c.Condition.Get().Engine; {
	case status.StandbyFor != "":
		return c.canTakeOver
	case c.Reader != nil:
		return c.Reader.HasStreamed() || c.canTakeOver && c.Reader.StandsBy()
	case c.Group != nil:
		return c.Group.Joined()
	default:
		return status.Active
	}
}
