package mapping

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
)

// Presets that need special treatment.
const (
	NoPreset       = "none"
	SpringModulith = "spring-modulith"
)

// Preset is a known table layout. Columns that some installations lack are optional.
type Preset struct {
	Name         string
	PostgresName string // if it differs
	Columns      event.Columns
	States       event.States
	OrderBy      string
	HasOrder     bool // The default order is the framework's own, although the table may not record it exactly.
	OnSent       event.ColumnValues
}

// Presets holds the values of outbox.preset.
var Presets = map[string]Preset{
	NoPreset: {Name: "outbox"},
	"postrider": {
		Name: "outbox_events",
		Columns: event.Columns{
			ID: "id", EventID: "event_id", AggregateType: "aggregate_type", AggregateID: "aggregate_id",
			EventType: "event_type", Topic: "topic", MessageKey: "message_key", Payload: "payload",
			Headers: "headers", Status: "status", RetryCount: "retry_count", NextRetryAt: "next_retry_at",
			LastError: "last_error", CreatedAt: "created_at", UpdatedAt: "updated_at", SentAt: "sent_at",
			KafkaTopic: "kafka_topic", KafkaPartition: "kafka_partition", KafkaOffset: "kafka_offset",
		},
		States: event.States{New: "NEW", Sending: "SENDING", Sent: "SENT", Failed: "FAILED", Dead: "DEAD"},
	},
	"article-postgres": {
		Name: "outbox_events",
		Columns: event.Columns{
			ID: "id", EventID: "event_id", AggregateType: "aggregate_type", AggregateID: "aggregate_id",
			EventType: "event_type", Topic: "topic?", MessageKey: "message_key?", Payload: "payload",
			Headers: "headers?", Status: "status", RetryCount: "retry_count", NextRetryAt: "next_retry_at",
			LastError: "last_error?", CreatedAt: "created_at?", UpdatedAt: "updated_at?", SentAt: "sent_at?",
			KafkaTopic: "kafka_topic?", KafkaPartition: "kafka_partition?", KafkaOffset: "kafka_offset?",
		},
		States: event.States{New: "NEW", Sending: "SENDING", Sent: "SENT", Failed: "FAILED", Dead: "DEAD"},
	},
	"debezium": {
		Name: "outboxevent",
		Columns: event.Columns{
			ID: "id", EventID: "id", AggregateType: "aggregatetype", AggregateID: "aggregateid",
			EventType: "type?", Payload: "payload",
		},
	},
	"article-mysql": {
		Name: "outbox_event",
		Columns: event.Columns{
			ID: "id", EventID: "event_id", AggregateType: "aggregate_type", AggregateID: "aggregate_id",
			EventType: "event_type", Topic: "topic?", MessageKey: "message_key?", Payload: "payload",
			Headers: "headers?", Status: "status", RetryCount: "retry_count",
			NextRetryAt: "next_retry_at|next_retry_time", LastError: "last_error?",
			CreatedAt: "created_at?", UpdatedAt: "updated_at", SentAt: "sent_at?",
			KafkaTopic: "kafka_topic?", KafkaPartition: "kafka_partition?", KafkaOffset: "kafka_offset?",
		},
		States: event.States{New: "PENDING", Sending: "PROCESSING", Sent: "SENT", Failed: "PENDING", Dead: "FAILED"},
	},
	// Like CAP, this retries Failed rows, falls back to the message id as the key, and keeps sent rows for a day.
	// The member names follow the application's JSON naming policy.
	"cap": {
		Name: "`cap.published`", PostgresName: "cap.published",
		Columns: event.Columns{
			ID: "Id", EventID: "Id", EventType: "Name", Topic: "Name",
			MessageKey: "coalesce(Content$.Headers.cap-kafka-key, Content$.headers.cap-kafka-key, Id)",
			Payload:    "coalesce(Content$.Value, Content$.value)",
			Headers:    "coalesce(Content$.Headers, Content$.headers)",
			Status:     "StatusName", CreatedAt: "Added",
		},
		States:  event.States{New: "Scheduled, Failed", Sent: "Succeeded"},
		OrderBy: "Added", // each application instance generates its own ids
		OnSent:  event.ColumnValues{"ExpiresAt": {new("now + 24h")}},
	},
	// The completion date is the marker because only version 2 of the schema has a status.
	SpringModulith: {
		Name: "EVENT_PUBLICATION", PostgresName: "event_publication",
		Columns: event.Columns{
			ID: "id", EventID: "id", EventType: "event_type", Payload: "serialized_event",
			CreatedAt: "publication_date", SentAt: "completion_date",
		},
		OnSent:   event.ColumnValues{"status?": {new("COMPLETED")}},
		HasOrder: true,
	},
	// With database-generated ids, the table has a dbid and leaves id empty.
	"eventuate": {
		Name: "message", PostgresName: "eventuate.message",
		Columns: event.Columns{
			ID: "dbid|id", EventID: "coalesce(id, dbid?)", AggregateType: "headers$.event-aggregate-type",
			AggregateID: "headers$.event-aggregate-id", EventType: "headers$.event-type", Topic: "destination",
			MessageKey: "coalesce(headers$.PARTITION_ID, id, dbid?)", Payload: "payload", Headers: "headers",
			Status: "published", CreatedAt: "creation_time",
		},
		States:   event.States{New: "0", Sent: "1"},
		HasOrder: true,
	},
}

// MatchingPresets returns the presets whose required columns the table has, those that use most columns first.
func MatchingPresets(catalog Catalog) []string {
	catalog.Hidden = nil
	used := map[string]int{}
	for name, p := range Presets {
		m, _ := parse(event.Table{Columns: p.Columns, OnSent: p.OnSent}, catalog.Find)
		r := resolver{Catalog: catalog}
		if r.resolve(m); name != NoPreset && r.missing == nil {
			used[name] = r.found
		}
	}
	return slices.SortedFunc(maps.Keys(used), func(a, b string) int { return cmp.Or(used[b]-used[a], cmp.Compare(b, a)) })
}

// suggestPreset returns the first line of a remedy if the columns are those of a preset and another one fits.
func suggestPreset(configured event.Columns, catalog Catalog) string {
	names := MatchingPresets(catalog)
	unchanged := slices.ContainsFunc(slices.Collect(maps.Values(Presets)), func(p Preset) bool { return p.Columns == configured })
	if len(names) == 0 || !unchanged {
		return ""
	}
	name := names[0]
	// The two article tables may differ only in their status values. MySQL quotes with backticks.
	if name == "article-postgres" && strings.HasPrefix(catalog.Table, "`") && slices.Contains(names, "article-mysql") {
		name = "article-mysql"
	}
	return "set outbox.preset: " + name + ", which matches the table's columns\nor "
}
