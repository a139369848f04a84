package control

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/task"
)

// RecheckAfter is the pause before a finding about the topic or its group is checked again.
const RecheckAfter = 500 * time.Millisecond

// NoticeError makes AwaitDeletion check at once if an error suggests that the topic is gone.
func (t *Topic) NoticeError(err error) {
	if conn.IsTopicGone(err) {
		task.Signal(t.suspected)
	}
}

// AwaitDeletion returns true once the topic is missing or has another id, and false when ctx ends. Brokers identify a
// topic by its id, so they would reject this relay's commits forever.
func (t *Topic) AwaitDeletion(ctx context.Context) bool {
	tick := time.NewTicker(t.Conn.Options.Shared.Interval(5 * time.Second))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return false
		case <-tick.C:
		case <-t.suspected:
		}
		if t.deleted(ctx) && task.Sleep(ctx, RecheckAfter) && t.deleted(ctx) { // One broker's metadata may lag.
			return true
		}
		if !task.Sleep(ctx, RecheckAfter) {
			return false
		}
	}
}

// deleted is false if the cluster does not answer.
func (t *Topic) deleted(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, t.Conn.Config.RequestTimeout)
	defer cancel()
	found, err := t.metadata(ctx)
	return errors.Is(err, kerr.UnknownTopicOrPartition) || err == nil && found.TopicID != t.ID()
}
