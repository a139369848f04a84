package run

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/task"
)

// drainedReason says what a drained run leaves unsent.
func (a *app) drainedReason(ctx context.Context) string {
	counts, anyDue, err := a.finalCounts(ctx)
	if err != nil {
		a.log.Warn("cannot count the remaining events", "error", err)
		return "nothing is due for this relay"
	}
	var left []string
	add := func(what string, n event.Count) {
		if n.Value > 0 {
			left = append(left, what+" remain: "+countText(n))
		}
	}
	add("rows with an unknown status", event.Count{Value: a.unknownStatus.Load(), Exact: true})
	add("dead events", counts.Dead)
	add("failed events", counts.Failed)
	add("scheduled events", counts.Scheduled)
	add("blocked keys", counts.BlockedKeys)
	if due := a.leftToOthers(ctx, counts, anyDue); due != "" {
		a.log.Warn("this relay is drained, but the outbox may not be", "reason", due)
		return strings.Join(append([]string{due}, left...), "; ")
	}
	if len(left) == 0 {
		return "nothing is left to send"
	}
	return "nothing is due, but " + strings.Join(left, "; ")
}

func countText(n event.Count) string {
	if n.Exact {
		return fmt.Sprint(n.Value)
	}
	return fmt.Sprint("at least ", n.Value)
}

// finalCounts opens the store again, because the relay closes it when it stops.
func (a *app) finalCounts(ctx context.Context) (counts event.Counts, anyDue bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	outbox, err := store.Open(ctx, a.cfg, store.Repair)
	if err != nil {
		return counts, false, err
	}
	defer func() { _ = outbox.Close() }()
	if counts, err = outbox.Queue().Counts(ctx, 1000); err != nil || counts.New.Value+counts.Failed.Value == 0 {
		return counts, false, err
	}
	due, err := store.QueuedWork(ctx, outbox.Queue()) // The counts include events behind a blocked key.
	return counts, len(due) > 0 || err != nil, nil
}

// leftToOthers describes the work in the lanes of other relays, or returns "".
func (a *app) leftToOthers(ctx context.Context, counts event.Counts, anyDue bool) string {
	if a.cfg.Relay.Claim != event.ClaimLanes || !anyDue && !a.cfg.LogOnly() {
		return ""
	}
	var owners []string
	err := a.kafka.WithControlTopic(a.cfg.Outbox.Name, nil, func(topic *control.Topic) (err error) {
		owners, err = laneOwners(ctx, topic)
		return err
	})
	if err != nil {
		a.log.Warn("cannot list the other relays", "error", err)
		owners = []string{"unknown"}
	}
	if len(owners) == 0 {
		return ""
	}
	names := strings.Join(owners, ", ")
	var left []string
	if anyDue {
		unsent := event.Count{Value: counts.New.Value + counts.Failed.Value, Exact: counts.New.Exact && counts.Failed.Exact}
		left = append(left, fmt.Sprintf("events remain with other relays (%s): %s", names, countText(unsent)))
	}
	if a.cfg.LogOnly() {
		left = append(left, fmt.Sprintf("any unread log remains with other relays (%s)", names))
	}
	return strings.Join(left, "; ")
}

// laneOwners names the other relays that hold lanes. It waits for the rebalance that this one has caused by leaving, and
// names all members if that takes long.
func laneOwners(ctx context.Context, topic *control.Topic) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for began := time.Now(); ; {
		members, err := topic.Members(ctx)
		var all, owners []string
		for _, m := range members {
			name := control.RelayOf(m.Client)
			if m.Instance != "" && m.Instance == topic.Conn.Config.InstanceID { // A static member does not leave.
				continue
			}
			if all = append(all, name); len(m.Lanes) > 0 {
				owners = append(owners, name)
			}
		}
		if len(owners) > 0 {
			return slices.Sorted(slices.Values(owners)), nil
		}
		if len(all) == 0 || time.Since(began) > 5*time.Second || !task.Sleep(ctx, 200*time.Millisecond) {
			return all, err
		}
	}
}
