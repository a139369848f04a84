package logrelay

import (
	"context"
	"slices"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/cdc"
)

// maxBlockedKeys bounds memory. Beyond it, new events wait in the log.
const maxBlockedKeys = 50_000

// blockedKeys caches a superset of the keys with unsettled parked events. Only the leader parks new events, so a miss
// needs no query, and a stale hit merely sends an event by way of the table.
type blockedKeys struct {
	keys    map[string]bool // nil until loaded
	expires time.Time
}

// reloadAfter bounds how long after it expires the cache can miss an event that was replayed, retried or has come due.
const reloadAfter = time.Second

// NoticedWithin is how soon the reader holds back a key that another process has blocked, unless the query of the blocked
// keys takes over 100 ms.
const NoticedWithin = 2 * reloadAfter

func (b *blockedKeys) add(events []*relay.Event) {
	for _, e := range events {
		if b.keys != nil && e.Key != nil {
			b.keys[*e.Key] = true
		}
	}
}

func (b *blockedKeys) needsRefresh(changes []cdc.Change) bool {
	if b.keys == nil || len(b.keys) > maxBlockedKeys || time.Since(b.expires) > reloadAfter {
		return true
	}
	return len(b.keys) > 0 && !time.Now().Before(b.expires) &&
		slices.ContainsFunc(changes, func(c cdc.Change) bool { return c.Event.Key != nil && b.keys[*c.Event.Key] })
}

func (s *session) refreshBlocked(ctx context.Context, changes []cdc.Change) error {
	if !s.blocked.needsRefresh(changes) {
		return nil
	}
	for first := true; ; first = false {
		began := time.Now()
		keys, err := s.o.Parked.BlockedKeys(ctx, maxBlockedKeys+1)
		if err != nil {
			return err
		}
		rest := 9 * time.Since(began) // the query gets a tenth of the time at most
		if len(keys) <= maxBlockedKeys {
			before := s.blocked.keys
			s.blocked = blockedKeys{make(map[string]bool, len(keys)), time.Now().Add(min(rest, time.Minute))}
			for _, key := range keys {
				s.blocked.keys[key] = true
				delete(before, key)
			}
			if before == nil || len(before) > 0 {
				s.term.KeysUnblocked()
			}
			return nil
		}
		if first {
			s.o.Logger.Warn("too many keys have parked events; new events wait in the log until those are sent or discarded", "limit", maxBlockedKeys)
		}
		if err := sleep(ctx, min(max(rest, time.Second), time.Minute)); err != nil {
			return err
		}
	}
}
