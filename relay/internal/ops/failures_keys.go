package ops

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/retention"
)

const (
	maxBlockedKeys = 50
	backlogTimeout = 2 * time.Second
)

// BlockedKey is a key whose later events wait for a failed or dead one.
type BlockedKey struct {
	Key     string      `json:"message_key"`
	Head    Event       `json:"head"`
	Waiting relay.Count `json:"waiting"` // the key's other unsent events
}

// BlockedKeys returns the blocked keys with the most waiting events, and reports whether there are no others.
func BlockedKeys(ctx context.Context, store relay.Admin) (keys []BlockedKey, complete bool, err error) {
	table := store.(retention.Table).SQL()
	f := relay.Filter{States: []relay.State{relay.StateFailed}, Limit: failureSample}
	if !table.SkipDead {
		f.States = append(f.States, relay.StateDead)
	}
	keys = []BlockedKey{}
	rows, err := store.List(ctx, f)
	if err != nil || len(rows) == 0 {
		return keys, err == nil, err
	}
	// A backlog that is too slow to read only makes the counts inexact.
	limited, cancel := context.WithTimeout(ctx, backlogTimeout)
	defer cancel()
	backlog, exact, err := table.BacklogByKey(limited)
	if err != nil && limited.Err() == nil {
		return nil, false, err
	}
	complete = len(rows) < failureSample
	index := map[string]int{}
	for i := range rows {
		key := rows[i].Key
		if key == nil {
			continue
		}
		if at, seen := index[*key]; seen {
			keys[at].Waiting.Value++
			continue
		}
		index[*key] = len(keys)
		keys = append(keys, BlockedKey{*key, EventOf(&rows[i]), relay.Count{Value: backlog[*key], Exact: exact && complete && err == nil}})
	}
	slices.SortStableFunc(keys, func(a, b BlockedKey) int { return cmp.Compare(b.Waiting.Value, a.Waiting.Value) })
	return keys[:min(len(keys), maxBlockedKeys)], complete && len(keys) <= maxBlockedKeys, nil
}
