package app

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/postrider/postrider/relay"
)

// drainedReason says what a drained run leaves unsent.
func (a *app) drainedReason(ctx context.Context) string {
	counts, err := a.finalCounts(ctx)
	if err != nil {
		a.log.Warn("cannot count the remaining events", "error", err.Error())
		return "nothing is due"
	}
	var left []string
	add := func(what string, n relay.Count) {
		switch {
		case n.Value == 0:
		case n.Exact:
			left = append(left, fmt.Sprintf("%s remain: %d", what, n.Value))
		default:
			left = append(left, fmt.Sprintf("%s remain: at least %d", what, n.Value))
		}
	}
	add("rows with an unknown status", relay.Count{Value: a.unknownStatus.Load(), Exact: true})
	add("dead events", counts.Dead)
	add("failed events", counts.Failed)
	add("scheduled events", counts.Scheduled)
	add("blocked keys", counts.BlockedKeys)
	if len(left) == 0 {
		return "nothing is left to send"
	}
	return "nothing is due, but " + strings.Join(left, "; ")
}

// finalCounts opens the store again, because the relay closes it when it stops.
func (a *app) finalCounts(ctx context.Context) (relay.Counts, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	store, err := OpenStore(ctx, a.cfg)
	if err != nil {
		return relay.Counts{}, err
	}
	defer func() { _ = store.Close() }()
	return store.Counts(ctx, 1000)
}
