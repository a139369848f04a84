package ops

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

const (
	maxBlockedKeys = 50
	backlogTimeout = 2 * time.Second
)

// BlockedKey is a key whose later events wait for one that has failed, is dead or is dated ahead.
type BlockedKey struct {
	Key     string      `json:"message_key"`
	Head    Event       `json:"head"`
	Waiting event.Count `json:"waiting"` // the key's other unsent events
}

// blockedKeys takes the oldest failed and dead rows.
func blockedKeys(ctx context.Context, table *sqlstore.Admin, rows []event.EventRow) (keys []BlockedKey, complete bool, err error) {
	if table.SkipDead { // dead rows block nothing, and may fill the sample
		rows, err = table.List(ctx, event.Filter{States: []event.State{event.StateFailed}, Limit: failureSample})
	}
	if err == nil {
		var ahead []event.EventRow
		ahead, err = table.ListAhead(ctx)
		rows = slices.Concat(rows, ahead)
	}
	keys = []BlockedKey{}
	if err != nil || len(rows) == 0 {
		return keys, err == nil, err
	}
	// A backlog that is too slow to read only makes the counts inexact.
	limited, cancel := context.WithTimeout(ctx, TimeLimit(backlogTimeout))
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
			if !rows[i].BlocksKey { // The backlog has the new rows.
				keys[at].Waiting.Value++
			}
			continue
		}
		if rows[i].BlocksKey && backlog[*key] > 0 {
			backlog[*key]--
		}
		index[*key] = len(keys)
		keys = append(keys, BlockedKey{*key, EventOf(&rows[i]), event.Count{Value: backlog[*key], Exact: exact && complete && err == nil}})
	}
	slices.SortStableFunc(keys, func(a, b BlockedKey) int { return cmp.Compare(b.Waiting.Value, a.Waiting.Value) })
	return keys[:min(len(keys), maxBlockedKeys)], complete && len(keys) <= maxBlockedKeys, nil
}
