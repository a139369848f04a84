package parked

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// aheadSearch keeps keysDatedAhead from reading the scheduled rows more than once. Rows are parked by one transaction at a time, so none
// appears below an id that has been seen.
type aheadSearch struct {
	sync.Mutex
	after int64 // No row up to this id is dated ahead.
}

// keysDatedAhead returns the keys of rows that are not scheduled, yet are due too late for BlockedKeys to find them by their time.
func (t *Table) keysDatedAhead(ctx context.Context, tx *sql.Tx, limit int) ([]string, error) {
	bare := func(name string) string { return name }
	rules := state.Table{Columns: Mapping(t.options.Table.Name).Columns, Rule: mapping.ScheduleRule(t.options.Table)}
	ahead, _, _ := rules.Schedules(state.SQL{Column: bare, Time: bare, Attempts: "retry_count", Due: "next_retry_at < " + t.soon(),
		Now: t.dialect.Parking().StatementTime, Plus: func(at string, d time.Duration) string {
			return fmt.Sprintf("%s + INTERVAL '%.0f' SECOND", at, d.Seconds())
		}}, "status = 'NEW'", 0)
	if ahead == "FALSE" || t.options.Table.Columns.NextRetryAt == "" {
		return nil, nil
	}
	t.ahead.Lock()
	defer t.ahead.Unlock()
	var last int64
	if err := tx.QueryRowContext(ctx, "SELECT coalesce(max(id), 0) FROM "+t.events).Scan(&last); err != nil || last == t.ahead.after {
		return nil, err
	}
	if last < t.ahead.after { // The table was pruned or replaced.
		t.ahead.after = 0
	}
	type found struct {
		key   string
		first int64
	}
	rows, err := db.Select(ctx, tx, func(f *found) []any { return []any{&f.key, &f.first} },
		fmt.Sprintf("SELECT message_key, min(id) FROM %s WHERE id > %d AND message_key IS NOT NULL AND %s GROUP BY message_key ORDER BY 2 LIMIT %d",
			t.events, t.ahead.after, ahead, limit))
	if err != nil {
		return nil, err
	}
	var keys []string
	for _, f := range rows {
		keys, last = append(keys, f.key), min(last, f.first-1)
	}
	t.ahead.after = last
	return keys, nil
}
