package consumer

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/backlog"
	"github.com/postrider/postrider/internal/base/wait"
)

// monitor runs beside each Kafka client. It checks the topics' retention. Every five seconds, it calls Hooks.Paused and
// Hooks.Blocked, and checks the database for Hooks.Running.
func (a *applier) monitor(ctx context.Context, client *kgo.Client) {
	var topics []string
	parked := map[string]int{} // The last count stands while the database is unavailable.
	for ; ctx.Err() == nil; wait.For(ctx.Done(), 5*time.Second) {
		before := topics
		topics = a.member.Sources()
		a.compareRetention(ctx, client, except(topics, before))
		for _, gone := range except(before, topics) { // The last values of a deleted topic would keep an alert firing.
			delete(parked, gone)
			if a.Hooks.Paused != nil {
				a.Hooks.Paused(a.Group, gone, false)
			}
			if a.Hooks.Blocked != nil {
				a.Hooks.Blocked(a.Group, gone, 0)
			}
		}
		for _, topic := range topics {
			if a.Hooks.Paused != nil {
				a.Hooks.Paused(a.Group, topic, a.member.PausedAt() != nil)
			}
			if a.Hooks.Blocked == nil {
				continue
			}
			if keys, err := a.countParked(ctx, topic); err == nil {
				parked[topic] = keys
			}
			a.Hooks.Blocked(a.Group, topic, min(parked[topic]+a.countWaiting(topic), backlog.MaxParkedKeys))
		}
		if a.Hooks.Running != nil {
			a.databaseDown.Store(!a.databaseWorks(ctx))
		}
	}
}

func except(topics, others []string) []string {
	return slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return slices.Contains(others, topic) })
}

// countWaiting returns the number of this member's keys that wait in place. A held event counts at once.
func (a *applier) countWaiting(topic string) int {
	if a.holds() {
		return max(a.member.Overdue(topic), a.health.Count(problemHeld(topic)))
	}
	return a.member.Overdue(topic)
}

func (a *applier) countParked(ctx context.Context, topic string) (int, error) {
	if a.OnFailure == Skip {
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	keys, err := a.parkedKeys(ctx, topic)
	keys = slices.DeleteFunc(keys, func(key string) bool { return key == "" }) // Events without a key block nothing.
	return len(keys), err
}
