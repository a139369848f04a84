// Package sqlstore implements operators' commands on an outbox table, once for every database and layout.
package sqlstore

import (
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/dialects"
)

func tableUsage(table, reason, fix string) error {
	return diagnosis.Usage.New("table "+table, reason).Say(fix)
}

// KeyExpr returns the ordering key: message_key, else aggregate_id. read renders a column, and NULL for "".
func KeyExpr(c *event.Columns, read func(column string) string) string {
	if c.MessageKey == "" || c.AggregateID == "" {
		return read(c.MessageKey + c.AggregateID)
	}
	return "coalesce(" + read(c.MessageKey) + ", " + read(c.AggregateID) + ")"
}

// Written lists the columns that marks and claims write.
func Written(c *event.Columns) []string {
	return slices.DeleteFunc([]string{
		c.Status, c.RetryCount, c.NextRetryAt, c.LastError, c.UpdatedAt, c.SentAt, c.KafkaTopic, c.KafkaPartition, c.KafkaOffset,
	}, func(name string) bool { return name == "" })
}

// TagExpr returns the expression for event.Event.Tag, or "" if the table has event ids of its own or a claim tells its
// events apart. ref describes a column.
func TagExpr(engine outbox.Dialect, c *event.Columns, claim event.ClaimMode, ref func(column string) db.Ref) string {
	if c.EventID != "" && c.EventID != c.ID || claim == event.ClaimRows {
		return ""
	}
	var columns []db.Ref
	for _, name := range []string{c.ID, c.CreatedAt, c.MessageKey, c.AggregateID, c.EventType, c.Payload} {
		if name != "" && !slices.Contains(Written(c), name) {
			columns = append(columns, ref(name))
		}
	}
	return dialects.For(engine).Digest(columns)
}
