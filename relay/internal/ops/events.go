// Package ops implements operators' tasks as plain functions, which the command line and the console only present.
package ops

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
)

// Event is the JSON form of an outbox row, without payload and headers.
type Event struct {
	ID             string  `json:"id"`
	EventID        string  `json:"event_id"`
	AggregateType  string  `json:"aggregate_type"`
	AggregateID    string  `json:"aggregate_id"`
	EventType      string  `json:"event_type"`
	Topic          *string `json:"topic"`
	MessageKey     *string `json:"message_key"`
	Status         string  `json:"status"`
	RetryCount     int     `json:"retry_count"`
	NextRetryAt    *string `json:"next_retry_at"`
	LastError      *string `json:"last_error"`
	CreatedAt      *string `json:"created_at"`
	UpdatedAt      *string `json:"updated_at"`
	SentAt         *string `json:"sent_at"`
	KafkaTopic     *string `json:"kafka_topic"`
	KafkaPartition *int32  `json:"kafka_partition"`
	KafkaOffset    *int64  `json:"kafka_offset"`
	State          string  `json:"state"`
	Discarded      bool    `json:"discarded"`
	Scheduled      bool    `json:"scheduled"`
	Ahead          bool    `json:"ahead,omitempty"`
	// In log-only mode, ID is one of these two.
	OutboxID string `json:"outbox_id,omitempty"`
	ParkedID string `json:"parked_id,omitempty"`
}

// EventOf converts a row to its JSON form.
func EventOf(r *event.EventRow) Event {
	d := Event{
		ID: string(r.Row), EventID: r.ID, AggregateType: r.AggregateType, AggregateID: r.AggregateID, EventType: r.Type,
		Topic: NullString(r.Topic), MessageKey: r.Key, Status: r.Status, RetryCount: r.RetryCount, LastError: NullString(r.LastError),
		NextRetryAt: NullTime(r.NextRetryAt), CreatedAt: NullTime(r.CreatedAt), UpdatedAt: NullTime(r.UpdatedAt), SentAt: NullTime(r.SentAt),
		State: string(r.State), Discarded: r.Discarded, Scheduled: Scheduled(r), Ahead: r.BlocksKey,
		OutboxID: string(r.OutboxRow), ParkedID: string(r.ParkedRow),
	}
	if r.Receipt != nil {
		d.KafkaTopic, d.KafkaPartition, d.KafkaOffset = &r.Receipt.Topic, &r.Receipt.Partition, &r.Receipt.Offset
	}
	return d
}

// NullString returns nil, which is null in JSON, for an empty string.
func NullString(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

// NullTime formats t as RFC 3339 in UTC, or returns nil for the zero time.
func NullTime(t time.Time) *string {
	if t.IsZero() {
		return nil
	}
	s := t.UTC().Format(time.RFC3339Nano)
	return &s
}

// Scheduled reports whether a row is new and not due yet, and holds back nothing.
func Scheduled(r *event.EventRow) bool {
	return r.State == event.StateNew && sqlstore.NotDue(r) && !r.BlocksKey
}

// StatusLabel returns the status as the table spells it, and says if it is discarded, scheduled or unknown.
func StatusLabel(r *event.EventRow) string {
	if r.Discarded {
		return r.Status + " (discarded)"
	}
	if r.BlocksKey {
		return r.Status + " (future-dated)"
	}
	if Scheduled(r) {
		return r.Status + " (scheduled)"
	}
	if r.State == event.StateUnknown { // quoted, so that padding shows
		return fmt.Sprintf("%q (unknown)", r.Status)
	}
	return r.Status
}

// GetEvent returns an event with its payload, or an NotFound error.
func GetEvent(ctx context.Context, store store.Outbox, id string) (event.EventRow, error) {
	row, found, err := store.Get(ctx, id)
	if err == nil && !found {
		err = eventNotFound(id)
	}
	return row, err
}

// ErrNoSuchEvent marks the errors for an event or key that an outbox does not have.
var ErrNoSuchEvent = errors.New("no such event")

func eventNotFound(id string) error {
	fix := diagnosis.Say("check the id with ").Run("postrider events list").Say("; sent events may have been pruned")
	if _, err := strconv.Atoi(id); err == nil {
		fix = diagnosis.Say("use the EVENT ID column of ").Run("postrider events list").Say(", not ROW")
	}
	return diagnosis.NotFound.New("event "+id, "not found").Wrap(ErrNoSuchEvent).Then(fix)
}
