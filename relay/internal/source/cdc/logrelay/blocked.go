package logrelay

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/task"
)

// maxBlockedKeys bounds memory. Beyond it, new events wait in the log.
const maxBlockedKeys = 50_000

// blockedKeys caches a superset of the keys with unsettled parked events. Only the leader parks new events, so a miss
// needs no query, and a stale hit merely sends an event by way of the table.
type blockedKeys struct {
	keys    map[string]bool // nil until loaded
	expires time.Time
	next    chan keyLookup // It is nil unless a reload is under way, and no key was blocked since that began.
}

// keyLookup is the result of a query for the blocked keys.
type keyLookup struct {
	keys  []string
	err   error
	ended time.Time
	rest  time.Duration // The query gets a tenth of the time at most.
}

// reloadAfter bounds how long after it expires the cache can miss an event that was replayed, retried or has come due.
const reloadAfter = time.Second

// NoticedWithin is how soon the reader holds back a key that another process has blocked, unless the query of the blocked
// keys takes over 100 ms.
const NoticedWithin = 2 * reloadAfter

func (b *blockedKeys) add(keys map[string]bool) {
	if len(keys) == 0 { // Distant reminders block nothing, and must not make the next batches wait for a reload.
		return
	}
	b.next = nil // Its query may have run before these were stored.
	if b.keys != nil {
		maps.Copy(b.keys, keys)
	}
}

func (b *blockedKeys) needsRefresh(changes []cdc.Change) bool {
	if b.keys == nil || len(b.keys) > maxBlockedKeys || time.Since(b.expires) > reloadAfter {
		return true
	}
	return len(b.keys) > 0 && !time.Now().Before(b.expires) &&
		slices.ContainsFunc(changes, func(c cdc.Change) bool { return c.Event.Key != nil && b.keys[*c.Event.Key] })
}

// refreshBlocked reloads the cache a little early and beside the publishing, so that steady traffic does not wait for the
// query's round trips.
func (s *session) refreshBlocked(ctx context.Context, changes []cdc.Change) error {
	select {
	case found := <-s.blocked.next:
		if found.err == nil && len(found.keys) <= maxBlockedKeys { // Otherwise the query below meets the problem again.
			s.useBlocked(found)
		}
	default:
	}
	if !s.blocked.needsRefresh(changes) {
		if s.blocked.next == nil && time.Since(s.blocked.expires) > reloadAfter*3/4 {
			next := make(chan keyLookup, 1)
			s.blocked.next = next
			s.lookups.Go(func() { next <- s.lookUpBlocked(ctx) })
		}
		return nil
	}
	for first := true; ; first = false {
		found := s.lookUpBlocked(ctx)
		if found.err != nil {
			return found.err
		}
		if len(found.keys) <= maxBlockedKeys {
			s.useBlocked(found)
			return nil
		}
		if first {
			s.o.Logger.Warn("too many keys have parked events; new events wait in the log until those are sent or discarded", "limit", maxBlockedKeys)
		}
		if !task.Sleep(ctx, max(found.rest, time.Second)) {
			return ctx.Err()
		}
	}
}

func (s *session) lookUpBlocked(ctx context.Context) keyLookup {
	began := time.Now()
	keys, err := s.o.Parked.BlockedKeys(ctx, maxBlockedKeys+1)
	return keyLookup{keys, err, time.Now(), min(9*time.Since(began), time.Minute)}
}

func (s *session) useBlocked(found keyLookup) {
	before := s.blocked.keys
	s.blocked = blockedKeys{keys: make(map[string]bool, len(found.keys)), expires: found.ended.Add(found.rest)}
	for _, key := range found.keys {
		s.blocked.keys[key] = true
		delete(before, key)
	}
	if before == nil || len(before) > 0 {
		s.term.KeysUnblocked()
	}
}
