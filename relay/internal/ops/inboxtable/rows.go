package inboxtable

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/inbox/cascade"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// dropRows is how many inbox rows one statement of Drop deletes.
const dropRows = 5000

// tables ends with the positions, so that a consumer which starts after an interrupted Drop repeats nothing.
var tables = []string{"inbox_events", "inbox_parked", "inbox_horizon", "inbox_watermarks"}

// Exists reports whether any of the tables has a row of the group.
func (g Group) Exists(ctx context.Context) (bool, error) {
	for _, table := range tables {
		if rows, err := g.Table.Query(ctx, "SELECT 1 FROM "+table+g.where()+" LIMIT 1", g.Name); err != nil || len(rows) > 0 {
			return len(rows) > 0, explain(table, err)
		}
	}
	return false, nil
}

// Count returns the number of the group's inbox rows, and of its parked events.
func (g Group) Count(ctx context.Context) (applied, parked int64, err error) {
	for table, n := range map[string]*int64{"inbox_events": &applied, "inbox_parked": &parked} {
		rows, err := g.Table.Query(ctx, "SELECT count(*) FROM "+table+g.where(), g.Name)
		if err != nil {
			return 0, 0, explain(table, err)
		}
		*n = rows[0].Int(0)
	}
	return applied, parked, nil
}

// ParkedKeys returns the topics and keys that have parked events. A key is as inbox.KeyText spells it.
func (g Group) ParkedKeys(ctx context.Context) (map[[2]string]bool, error) {
	rows, err := g.Table.Query(ctx, "SELECT DISTINCT topic, record_key FROM inbox_parked"+g.where()+" AND record_key IS NOT NULL", g.Name)
	keys := map[[2]string]bool{}
	for _, row := range rows {
		keys[[2]string{row[0].String, row[1].String}] = true
	}
	return keys, explain("inbox_parked", err)
}

// AppliedAt returns the times of those events that have inbox rows, by id.
func (g Group) AppliedAt(ctx context.Context, ids []string) (map[string]time.Time, error) {
	found := map[string]time.Time{}
	return found, g.find(ctx, "inbox_events", "event_id, "+g.Table.DB().RFC3339("processed_at"), ids, func(row db.Row) {
		found[row[0].String], _ = time.Parse(time.RFC3339Nano, row[1].String)
	})
}

// CountSince returns the number of inbox rows from a time on.
func (g Group) CountSince(ctx context.Context, since time.Time) (int64, error) {
	rows, err := g.Table.Query(ctx, "SELECT count(*) FROM inbox_events"+g.where()+" AND "+g.Table.DB().RFC3339("processed_at")+" >= "+g.Table.Param(2),
		g.Name, since.UTC().Format("2006-01-02T15:04:05.000000"))
	if err != nil {
		return 0, explain("inbox_events", err)
	}
	return rows[0].Int(0), nil
}

// RequireNoCascade fails if deleting inbox rows would delete a user's rows too.
func (g Group) RequireNoCascade(ctx context.Context) error {
	found, err := cascade.Find(ctx, func(ctx context.Context, query string, args ...any) (values []string, err error) {
		rows, err := g.Table.Query(ctx, query, args...)
		for _, row := range rows {
			values = append(values, row[len(row)-1].String)
		}
		return values, err
	}, outbox.Dialect(g.Table.Engine), "inbox_events")
	if found == "" {
		return err
	}
	return diagnosis.Conflict.New("inbox_events", "deleting its rows would also delete rows of "+found).
		Say("declare the foreign key ON DELETE SET NULL, or drop it")
}

// Forget deletes inbox rows.
func (g Group) Forget(ctx context.Context, ids []string) error {
	for some := range slices.Chunk(ids, maxIDs) {
		where, args := g.among(some)
		if _, err := g.Table.Exec(ctx, "DELETE FROM inbox_events"+where, args...); err != nil {
			return explainChange("inbox_events", err)
		}
	}
	return nil
}

// Rename needs a transaction. discards are those of the old name's dead letters, which the new name will not see.
func (g Group) Rename(ctx context.Context, to string, discards Skips) error {
	if err := g.RecordSkips(ctx, discards); err != nil {
		return err
	}
	for _, table := range tables {
		if _, err := g.Table.Exec(ctx, "UPDATE "+table+" SET consumer_group = "+g.Table.Param(1)+" WHERE consumer_group = "+g.Table.Param(2), to, g.Name); err != nil {
			return explainChange(table, err)
		}
	}
	return nil
}

// RequireDelete fails if Drop would stop halfway. A consumer's own user lacks some of the privileges.
func (g Group) RequireDelete(ctx context.Context) error {
	for _, table := range tables {
		if _, err := g.Table.Exec(ctx, "DELETE FROM "+table+g.where()+" AND 1 = 0", g.Name); err != nil {
			return explainChange(table, err)
		}
	}
	return nil
}

// Drop deletes all of the group's rows. The inbox rows go in short statements, because other groups share the table.
func (g Group) Drop(ctx context.Context, progress func(deleted int64)) error {
	after, deleted := "", int64(0)
	for from := " FROM inbox_events" + g.where() + " AND event_id > " + g.Table.Param(2); ; {
		rows, err := g.Table.Query(ctx, fmt.Sprintf("SELECT event_id%s ORDER BY event_id LIMIT 1 OFFSET %d", from, dropRows-1), g.Name, after)
		if err != nil {
			return explain("inbox_events", err)
		} else if len(rows) == 0 {
			break
		}
		n, err := g.Table.Exec(ctx, "DELETE"+from+" AND event_id <= "+g.Table.Param(3), g.Name, after, rows[0][0].String)
		if err != nil {
			return explainChange("inbox_events", err)
		}
		after, deleted = rows[0][0].String, deleted+n
		progress(deleted)
	}
	for _, table := range tables {
		if _, err := g.Table.Exec(ctx, "DELETE FROM "+table+g.where(), g.Name); err != nil {
			return explainChange(table, err)
		}
	}
	return nil
}
