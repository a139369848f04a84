package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	membersTimeout = 5 * time.Second
	membersAtOnce  = 8
)

// watchStart decides when a process with an outboxes list has started. It runs after the first discovery.
func (s *supervisor) watchStart(ctx context.Context) {
	for began := time.Now(); ; {
		err := s.whyNotStarted(ctx)
		if ctx.Err() != nil {
			return
		}
		// Discovery may have failed so far, so a process without outboxes is asked again.
		if s.discovery.SetChecks(err); err == nil && slices.ContainsFunc(s.all(), (*supervised).hasStarted) {
			return
		}
		task.Sleep(ctx, min(max(time.Since(began)/4, task.FirstWait), task.LongestWait))
	}
}

// whyNotStarted wants one started outbox in the process, and one in each entry that another relay is running. So a mistake
// in an entry stops a rollout, but a broken tenant does not, nor an entry whose group is empty or whose database is down.
func (s *supervisor) whyNotStarted(ctx context.Context) error {
	all, started := s.all(), map[any]bool{}
	for _, o := range all {
		if o.hasStarted() {
			started[o.entry] = true
		}
	}
	if len(all) > 0 && len(started) == 0 {
		return all[0].whyNotStarted()
	}
	asking, ctx := errgroup.WithContext(ctx)
	asking.SetLimit(membersAtOnce)
	for _, o := range all {
		if !started[o.entry] && ctx.Err() == nil {
			asking.Go(func() error {
				if !o.runsElsewhere(ctx) {
					return nil
				}
				return o.whyNotStarted()
			})
		}
	}
	return asking.Wait()
}

func (o *supervised) hasStarted() bool { return o.condition.Get().Checks == nil }

func (o *supervised) whyNotStarted() error {
	err := cmp.Or(o.condition.Get().Checks, condition.ErrUnchecked)
	if waiting := o.condition.Get().In(condition.Waiting); waiting != "" {
		err = errors.New(waiting)
	} else if o.table.Load() == nil {
		err = cmp.Or(o.failure(), err)
	}
	return fmt.Errorf("outbox %s: %w", o.cfg.Outbox.Name, err)
}

// runsElsewhere reports whether another relay is known to hold the outbox's table, or to be in its group.
func (o *supervised) runsElsewhere(ctx context.Context) (found bool) {
	ctx, cancel := context.WithTimeout(ctx, membersTimeout)
	defer cancel()
	_ = o.cfg.Cluster.WithControlTopic(o.cfg.Outbox.Name, nil, func(t *control.Topic) error {
		found = t.HasOtherRelay(ctx, *cmp.Or(o.member.Load(), new("")))
		return nil
	})
	return found || o.condition.Get().Engine.StandbyFor != ""
}
