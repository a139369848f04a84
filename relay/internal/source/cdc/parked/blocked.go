package parked

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// BlockedKeys returns up to limit keys whose later events must be parked to stay in order. A scheduled event counts
// from two minutes before it is due.
func (t *Table) BlockedKeys(ctx context.Context, limit int) ([]string, error) {
	return t.keys(ctx, limit, " OR status = 'NEW' AND next_retry_at IS NULL")
}

// WaitingKeys is BlockedKeys without the keys whose rows are all new and have no due time.
func (t *Table) WaitingKeys(ctx context.Context, limit int) ([]string, error) {
	return t.keys(ctx, limit, "")
}

func (t *Table) keys(ctx context.Context, limit int, orElse string) (keys []string, err error) {
	// Each alternative is a range of the index on the status and the time, so that waiting scheduled rows are not read.
	blocks := "status IN ('SENDING', 'FAILED') OR status = 'NEW' AND next_retry_at < " + t.soon() + orElse
	if t.options.OnDead != event.OnDeadSkip {
		blocks += " OR status = 'DEAD' AND " + state.DiscardNote("last_error") + " IS NOT TRUE"
	}
	query := fmt.Sprintf("SELECT DISTINCT message_key, 0 FROM %s WHERE (%s) AND message_key IS NOT NULL LIMIT %d", t.events, blocks, limit)
	err = t.within(ctx, func(ctx context.Context, tx *sql.Tx) error {
		// A row only moves from the first result to the second, so this order cannot miss it.
		ahead, err := t.keysDatedAhead(ctx, tx, limit)
		if err == nil {
			keys, err = t.keysAndClock(ctx, tx, query)
		}
		keys = slices.Compact(slices.Sorted(slices.Values(append(keys, ahead...))))
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the blocked keys of %s: %w", t.events, err)
	}
	return keys[:min(len(keys), limit)], nil
}

// keysAndClock adds a row with the time to a query for pairs of a key and zero, so that Distant costs no round trip.
func (t *Table) keysAndClock(ctx context.Context, tx *sql.Tx, query string) (keys []string, _ error) {
	type found struct {
		key sql.NullString
		now int64
	}
	asked := time.Now()
	rows, err := db.Select(ctx, tx, func(f *found) []any { return []any{&f.key, &f.now} }, "("+query+") UNION ALL SELECT NULL, "+t.dialect.Now())
	for _, f := range rows {
		if f.key.Valid {
			keys = append(keys, f.key.String)
		} else {
			t.clock.Store(&clockReading{database: time.UnixMicro(f.now), asked: asked})
		}
	}
	return keys, err
}
