// Package sqlstore holds the policy that the PostgreSQL, MySQL and SQLite stores share: column mapping,
// filters, admin commands and retry state. Scans, locks and marks differ by database and stay in the stores.
package sqlstore

import (
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay"
)

// Field is a logical column: its key under outbox.columns and the table's column for it.
type Field struct {
	Name   string
	Column *string
}

// Fields lists the logical columns of c.
func Fields(c *relay.Columns) []Field {
	return []Field{
		{"id", &c.ID}, {"event_id", &c.EventID}, {"aggregate_type", &c.AggregateType},
		{"aggregate_id", &c.AggregateID}, {"event_type", &c.EventType}, {"topic", &c.Topic},
		{"message_key", &c.MessageKey}, {"payload", &c.Payload}, {"headers", &c.Headers},
		{"status", &c.Status}, {"retry_count", &c.RetryCount}, {"next_retry_at", &c.NextRetryAt},
		{"last_error", &c.LastError}, {"created_at", &c.CreatedAt}, {"updated_at", &c.UpdatedAt},
		{"sent_at", &c.SentAt}, {"kafka_topic", &c.KafkaTopic}, {"kafka_partition", &c.KafkaPartition},
		{"kafka_offset", &c.KafkaOffset},
	}
}

// Resolver matches configured columns against a real table.
type Resolver struct {
	Table   string                   // quoted
	Columns string                   // the table's columns, for error messages
	Find    func(name string) string // the column as the table spells it, or ""
	Hidden  func(name string) error  // optional: reports a column that exists but may not be read
}

// Resolve replaces each specification in cols ("a|b", "a?") with the first column that exists, or with ""
// if it is optional. It appends a notice that names the optional columns the table lacks.
func (r Resolver) Resolve(cols *relay.Columns, notices *[]string) error {
	var omitted, missing, keys []string
	for _, f := range Fields(cols) {
		spec, optional := strings.CutSuffix(*f.Column, "?")
		*f.Column = ""
		if spec == "" {
			continue
		}
		names := strings.Split(spec, "|")
		switch i := slices.IndexFunc(names, func(name string) bool { return r.Find(name) != "" }); {
		case i >= 0:
			*f.Column = r.Find(names[i])
		case optional:
			omitted = append(omitted, f.Name)
		default:
			for j := 0; r.Hidden != nil && j < len(names); j++ {
				if err := r.Hidden(names[j]); err != nil {
					return err
				}
			}
			missing = append(missing, `"`+strings.Join(names, `" or "`)+`" for `+f.Name)
			keys = append(keys, "outbox.columns."+f.Name)
		}
	}
	if len(missing) > 0 {
		return tableUsage(r.Table, fmt.Sprintf("has no column %s (it has %s)", strings.Join(missing, ", "), r.Columns),
			"set "+strings.Join(keys, ", ")+`; use "-" for a column that the table does not have`)
	}
	if cols.ID == "" || cols.Payload == "" {
		return tableUsage(r.Table, "id and payload must both be mapped", "set outbox.columns.id and outbox.columns.payload")
	}
	if len(omitted) > 0 {
		*notices = append(*notices, fmt.Sprintf("table %s has no columns for %s: these values are not stored", r.Table, strings.Join(omitted, ", ")))
	}
	return nil
}

func tableUsage(table, reason, fix string) error {
	return &relay.SetupError{Kind: relay.SetupUsage, Thing: "table " + table, Reason: reason, Fix: fix}
}

// KeyExpr returns the ordering key: message_key, else aggregate_id. read renders a column, and NULL for "".
func KeyExpr(c *relay.Columns, read func(column string) string) string {
	if c.MessageKey == "" || c.AggregateID == "" {
		return read(c.MessageKey + c.AggregateID)
	}
	return "coalesce(" + read(c.MessageKey) + ", " + read(c.AggregateID) + ")"
}

// Word returns the table's status value for a state.
func Word(words relay.States, s relay.State) string {
	switch s {
	case relay.StateSending:
		return words.Sending
	case relay.StateSent:
		return words.Sent
	case relay.StateFailed:
		return words.Failed
	case relay.StateDead:
		return words.Dead
	}
	return words.New
}

// StateOf returns the state of a row with this status value and retry count, comparing values with equal.
// An unknown value is returned as it is.
func StateOf(c *relay.Columns, words relay.States, value string, retries int, equal func(a, b string) bool) relay.State {
	if retries > 0 && (c.Status == "" || equal(value, words.Failed)) {
		return relay.StateFailed
	}
	for _, s := range [...]relay.State{relay.StateNew, relay.StateFailed, relay.StateDead, relay.StateSent, relay.StateSending} {
		if c.Status == "" || value != "" && equal(value, Word(words, s)) {
			return s
		}
	}
	return relay.State(value)
}
