package inboxtable

import (
	"context"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
)

// skipStream holds, in inbox_watermarks, the events whose inbox rows no handler has written, and that no dead letter of the
// group shows as discarded. No topic has such a name.
const skipStream = "skipped events"

// Skips are the events that an operator has had the group pass over.
type Skips map[string]bool

// Has reports whether the event is among them.
func (s Skips) Has(e Identity) bool { return len(s) > 0 && s[inbox.KeyText([]byte(e.ID))] }

// Add takes an id as the inbox has it.
func (s Skips) Add(id string) { s[inbox.KeyText([]byte(id))] = true }

// Skips returns those that the database records.
func (g Group) Skips(ctx context.Context) (Skips, error) {
	rows, err := g.Table.Query(ctx, "SELECT record_key FROM inbox_watermarks"+g.where()+" AND stream = '"+skipStream+"'", g.Name)
	skips := Skips{}
	for _, row := range rows {
		skips[row[0].String] = true
	}
	return skips, explain("inbox_watermarks", err)
}

// Skip gives an event an inbox row, unless it has one. It needs a transaction, and waits for a handler that is running.
func (g Group) Skip(ctx context.Context, id string) (skipped bool, err error) {
	insert := "INSERT INTO inbox_events (consumer_group, event_id) VALUES (" + g.Table.Param(1) + ", " + g.Table.Param(2) + ")"
	if g.Table.Engine == string(outbox.MySQL) { // With CLIENT_FOUND_ROWS, ON DUPLICATE KEY UPDATE would count an existing row.
		insert = "INSERT IGNORE" + insert[len("INSERT"):]
	} else {
		insert += g.unlessPresent()
	}
	inserted, err := g.Table.Exec(ctx, insert, g.Name, id)
	if err != nil || inserted == 0 {
		return false, explainChange("inbox_events", err)
	}
	skips := Skips{}
	skips.Add(id)
	return true, g.RecordSkips(ctx, skips)
}

// RecordSkips keeps events from counting as applied. It writes no inbox rows.
func (g Group) RecordSkips(ctx context.Context, skips Skips) error {
	insert := "INSERT INTO inbox_watermarks (consumer_group, stream, record_key, version) VALUES (" + g.Table.Param(1) + ", '" + skipStream + "', " + g.Table.Param(2) + ", 0)" + g.unlessPresent()
	for key := range skips {
		if _, err := g.Table.Exec(ctx, insert, g.Name, key); err != nil {
			return explainChange("inbox_watermarks", err)
		}
	}
	return nil
}
