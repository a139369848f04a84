// Package mapping interprets the description of an outbox table: row identity, order, which rows are pending and
// where each record field comes from. It runs no SQL.
package mapping

import (
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
)

// Field is a record field.
type Field int

// The record fields.
const (
	EventID Field = iota
	AggregateType
	AggregateID
	EventType
	Topic
	MessageKey
	Payload
	Headers
	ContentType
)

var fieldNames = [...]string{"event_id", "aggregate_type", "aggregate_id", "event_type", "topic", "message_key",
	"payload", "headers", "content_type"}

// String returns the field's key under outbox.columns.
func (f Field) String() string { return fieldNames[f] }

// Marker is how a table shows that a row is pending.
type Marker int

// The markers.
const (
	ByExistence Marker = iota // every row is pending
	ByStatus                  // Columns.Status holds one of Pending
	ByNullTime                // Columns.SentAt is NULL
)

// Mapping is a table description matched against the live table. Column names are unquoted and spelled as the
// table spells them. It is safe for concurrent use.
type Mapping struct {
	Table event.Table // as configured

	// Columns holds the logical columns that are exactly one existing column. It is empty for a composite id and
	// for a computed record field.
	Columns event.Columns

	ID        []string
	OrderBy   []string // empty: the store chooses, unless Unordered
	Unordered bool     // order_by: none

	Marker  Marker
	Pending []Value // the values of states.new; the first is the one to write
	Where   []Condition
	OnSent  []Assignment

	// Extended is the function of that name, except that it knows the table's columns and ignores Listed.
	Extended bool

	Inputs  []string // the columns that Fill reads, each once
	Notices []string

	sources [len(fieldNames)]*source
	extras  []extra // they count as part of Headers
}

// Has reports whether the field is mapped.
func (m *Mapping) Has(f Field) bool { return m.sources[f] != nil }

// InputsOf returns the indexes into Inputs of the columns that the fields read.
func (m *Mapping) InputsOf(fields ...Field) (inputs []int) {
	for _, f := range fields {
		for _, x := range m.extras {
			if f == Headers && x.input >= 0 && !slices.Contains(inputs, x.input) {
				inputs = append(inputs, x.input)
			}
		}
		if !m.Has(f) {
			continue
		}
		m.sources[f].eachColumn(func(s *source) {
			if s.input >= 0 && !slices.Contains(inputs, s.input) {
				inputs = append(inputs, s.input)
			}
		})
	}
	return inputs
}

// Identifies reports whether a column is part of an id, a key or a condition. MySQL's BINARY(16) is a UUID there.
func (m *Mapping) Identifies(column string) bool {
	return slices.Contains(m.ID, column) || slices.ContainsFunc(m.Where, func(c Condition) bool { return c.Column == column }) ||
		slices.Contains(m.InputsOf(EventID, AggregateID, MessageKey), slices.Index(m.Inputs, column))
}

// Extended reports whether t needs more than the stores for an integer id and a status column offer, as far as
// that can be told without the live table.
func Extended(t event.Table) bool { return extended(t, Computed) || Listed(t) }

func extended(t event.Table, computed func(spec string) bool) bool {
	c, s := t.Columns, t.States
	for _, column := range Logical(&c) {
		if computed(*column.Column) {
			return true
		}
	}
	if t.OrderBy != "" || t.Where != nil || t.OnSent != nil || t.ExtraColumns != "" || c.ContentType != "" {
		return true
	}
	if c.Status == "" {
		return markerOf(c, t.AfterSend) == ByNullTime
	}
	return s.New == "" || s.Sent == "" || s.Failed == "" || s.Dead == "" || s.Failed == s.New && c.NextRetryAt == ""
}

// Listed reports whether states.new is several values or SQL NULL.
func Listed(t event.Table) bool {
	pending := Pending(t.States)
	return t.Columns.Status != "" && (len(pending) > 1 || len(pending) == 1 && pending[0].Null)
}

// Computed reports whether a value of outbox.columns is more than one plain column.
func Computed(text string) bool {
	s, err := parseSource(text)
	return err == nil && !s.plain()
}

func markerOf(c event.Columns, afterSend string) Marker {
	switch {
	case c.Status != "":
		return ByStatus
	case c.SentAt != "" && afterSend != "delete":
		return ByNullTime
	}
	return ByExistence
}

// LogicalColumn is a key under outbox.columns and its value.
type LogicalColumn struct {
	Name   string
	Column *string
}

// Logical lists the logical columns of c.
func Logical(c *event.Columns) []LogicalColumn {
	return []LogicalColumn{
		{"id", &c.ID}, {"event_id", &c.EventID}, {"aggregate_type", &c.AggregateType},
		{"aggregate_id", &c.AggregateID}, {"event_type", &c.EventType}, {"topic", &c.Topic},
		{"message_key", &c.MessageKey}, {"payload", &c.Payload}, {"headers", &c.Headers},
		{"status", &c.Status}, {"retry_count", &c.RetryCount}, {"next_retry_at", &c.NextRetryAt},
		{"last_error", &c.LastError}, {"created_at", &c.CreatedAt}, {"updated_at", &c.UpdatedAt},
		{"sent_at", &c.SentAt}, {"kafka_topic", &c.KafkaTopic}, {"kafka_partition", &c.KafkaPartition},
		{"kafka_offset", &c.KafkaOffset}, {"content_type", &c.ContentType},
	}
}
