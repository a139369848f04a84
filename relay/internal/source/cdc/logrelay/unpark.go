package logrelay

import (
	"context"
	"maps"
	"time"

	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	// unparkPause bounds how long all keys wait for some to leave the parked table.
	unparkPause = 200 * time.Millisecond
	unparkPoll  = 10 * time.Millisecond
	// Pauses are unparkEvery apart. That doubles after each one that was in vain, as during a snapshot.
	unparkEvery, unparkAtLeastEvery = time.Second, 30 * time.Second
)

// unparking paces awaitUnparking.
type unparking struct {
	next    time.Time
	backoff time.Duration
}

// awaitUnparking lets busy keys leave the parked table. They would otherwise stay for good, because each batch parks more
// of their events before the earlier ones are marked. Another relay may own their lanes, so only the table can release them.
func (s *session) awaitUnparking(ctx context.Context, changes []cdc.Change) error {
	began := time.Now()
	if len(s.blocked.keys) == 0 || began.Before(s.unparking.next) {
		return nil
	}
	leaving := map[string]bool{}
	for _, c := range changes {
		if key := c.Event.Key; key != nil && s.blocked.keys[*key] {
			leaving[*key] = true
		}
	}
	if len(leaving) == 0 {
		return nil
	}
	waiting, err := s.o.Parked.WaitingKeys(ctx, maxBlockedKeys)
	if err != nil {
		return err
	}
	for _, key := range waiting {
		delete(leaving, key)
	}
	query := time.Since(began)
	for len(leaving) > 0 && time.Since(began)+unparkPoll+query <= unparkPause && task.Sleep(ctx, unparkPoll) {
		found := s.lookUpBlocked(ctx)
		if found.err != nil || len(found.keys) > maxBlockedKeys { // An incomplete list must release nothing.
			break
		}
		s.useBlocked(found)
		maps.DeleteFunc(leaving, func(key string, _ bool) bool { return !s.blocked.keys[key] })
	}
	if s.unparking.backoff = min(max(2*s.unparking.backoff, unparkEvery), unparkAtLeastEvery); len(leaving) == 0 {
		s.unparking.backoff = 0
	}
	s.unparking.next = time.Now().Add(max(s.unparking.backoff, unparkEvery, 50*query))
	return nil
}
