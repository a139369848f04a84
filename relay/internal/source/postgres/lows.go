package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

// With lanes the low end of each is noted beside its group's offsets, where a take-over finds it. It is written beside
// the table as well, for relays that know nothing of that group: of another outbox.name, on another cluster, or of
// another claim mode. Without it the first of them would read the history, since the product's own table has no index
// on states.

// laneMark stands between the name of a cursor and the lane whose low end it is.
const laneMark = "#lane "

// laneCursor names the cursor of a lane.
func (k *keeper) laneCursor(lane int32) string {
	return fmt.Sprintf("%s%s%d/%d", k.name(), laneMark, lane, k.store.options.Lanes)
}

// saveLanes writes the low end for each lane that is read.
func (k *keeper) saveLanes(ctx context.Context) {
	low, lanes := k.store.scanner.Low()
	if len(lanes) == 0 || low == k.saved && slices.Equal(lanes, k.savedLanes) {
		return
	}
	names := make([]string, len(lanes))
	for i, lane := range lanes {
		names[i] = k.laneCursor(lane)
	}
	err := k.store.db.tx(ctx, stmt{sql: fmt.Sprintf(`INSERT INTO %s (name, low_id) SELECT n, $2 FROM unnest($1::text[]) n ORDER BY n
		ON CONFLICT (name) DO UPDATE SET low_id = excluded.low_id, updated_at = clock_timestamp()`, k.cursorTableName()),
		args: []any{names, low}})
	if err == nil {
		k.saved, k.savedLanes = low, lanes
	}
}

// settledBelow is the best low end that relays with lanes have left for the whole of this table, whatever their
// outbox.name: what was settled below is settled for good. 0 when there is none of all lanes of a name.
func (k *keeper) settledBelow(ctx context.Context) (low int64, err error) {
	found := map[string][]int64{} // low ends, by name and number of lanes
	err = k.store.db.tx(ctx, stmt{sql: fmt.Sprintf("SELECT name, low_id FROM %s WHERE position('%s' IN name) > 0", k.cursorTableName(), laneMark), read: func(rows pgx.Rows) error {
		clear(found)
		var name string
		var at int64
		_, err := pgx.ForEachRow(rows, []any{&name, &at}, func() error {
			outbox, rest, _ := strings.Cut(name, laneMark)
			_, n, _ := strings.Cut(rest, "/")
			if _, table, _ := strings.Cut(outbox, "@"); table == strings.TrimPrefix(k.onTable(), "@") {
				found[outbox+laneMark+n] = append(found[outbox+laneMark+n], at)
			}
			return nil
		})
		return err
	}})
	if err != nil {
		return 0, fmt.Errorf("read the lanes' cursors: %w", err)
	}
	for group, lows := range found {
		if _, n, _ := strings.Cut(group, laneMark); n == fmt.Sprint(len(lows)) {
			low = max(low, slices.Min(lows))
		}
	}
	return low, nil
}
