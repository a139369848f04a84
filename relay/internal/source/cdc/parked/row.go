package parked

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/schedule"
	"github.com/postrider/postrider/relay/internal/source/db"
)

const rowColumns = "event_id, aggregate_type, aggregate_id, event_type, topic, message_key, payload, headers, created_at"

const stateColumns = "status, retry_count, next_retry_at, last_error"

// RowOf returns the row that parks an event from the log.
func RowOf(e *event.Event) event.EventRow {
	r := event.EventRow{Event: *e, NextRetryAt: e.NotBefore}
	switch {
	case e.State == event.StateDead:
		r.NextRetryAt, r.LastError = time.Time{}, "the row is marked as dead in the outbox table"
	case e.State == event.StateUnknown:
		r.LastError = "the row's status is not in outbox.states"
	case e.NotBefore.IsZero() || e.State != event.StateFailed:
		r.State = event.StateNew
	}
	return r
}

// rowValues returns the rowColumns and stateColumns from which a store reads the same event.
func rowValues(d db.Dialect, r *event.EventRow) []any {
	e := &r.Event
	var aggregateID, key, payload, created, due, lastError any // NULL
	if !r.NextRetryAt.IsZero() {
		due = r.NextRetryAt.UTC()
	} else if r.State == event.StateFailed { // Without a time, the retry index would not show that it is due.
		due = time.Now().Add(-time.Hour).UTC()
	}
	if r.LastError != "" {
		lastError = fmt.Sprintf("%.4000s", strings.ToValidUTF8(r.LastError, "?"))
	}
	if e.AggregateID != "" {
		aggregateID = []byte(e.AggregateID)
	}
	if e.Key != nil {
		key = []byte(*e.Key)
	}
	if e.Payload != nil {
		payload = e.Payload
	}
	if !e.CreatedAt.IsZero() {
		created = e.CreatedAt.UTC()
	}
	return []any{[]byte(e.ID), []byte(e.AggregateType), aggregateID, []byte(e.Type), []byte(e.Topic), key, payload, headersValue(d, e), created,
		string(e.State), e.RetryCount, due, lastError}
}

// updatedAt is nil for the current time. An event with a due time keeps the time of its writing, from which a store measures its delay.
func (t *Table) updatedAt(r *event.EventRow) any {
	written := r.CreatedAt
	if !t.options.Table.Own {
		written = schedule.Latest(written, r.UpdatedAt)
	}
	if r.State != event.StateNew || r.NextRetryAt.IsZero() || written.IsZero() {
		return nil
	}
	return written.UTC()
}

// headersValue returns the headers column. That of a malformed event is no JSON object, so the relay marks the row
// DEAD, and does so after each retry until an operator has corrected it.
func headersValue(d db.Dialect, e *event.Event) any {
	var text []byte
	var invalid interface{ HeadersText() []byte }
	switch {
	case errors.As(e.Malformed, &invalid):
		text = invalid.HeadersText()
	case e.Malformed != nil:
		text = fmt.Appendf(nil, "malformed event: %+q %s", e.Malformed.Error(), encodeHeaders(e.Headers))
	case len(e.Headers) == 0:
		return nil
	default:
		text = encodeHeaders(e.Headers)
	}
	if !d.Parking().TextHeaders {
		return text
	}
	if !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0 { // a text column would reject it
		return strconv.QuoteToASCII(string(text))
	}
	return string(text)
}

// encodeHeaders is the inverse of event.DecodeHeaders.
func encodeHeaders(headers []event.Header) []byte {
	text := []byte{'{'}
	for i, h := range headers {
		if i > 0 {
			text = append(text, ',')
		}
		text = append(appendString(text, h.Name), ':')
		if !utf8.Valid(h.Value) && json.Valid(h.Value) { // only a nested value keeps such bytes
			text = append(text, h.Value...)
		} else {
			text = appendString(text, string(h.Value))
		}
	}
	return append(text, '}')
}

// appendString writes a JSON string in ASCII, which every database encoding can store.
func appendString(text []byte, s string) []byte {
	text = append(text, '"')
	for _, unit := range utf16.Encode([]rune(s)) {
		switch {
		case unit == '"' || unit == '\\':
			text = append(text, '\\', byte(unit))
		case unit < ' ' || unit > '~':
			text = fmt.Appendf(text, `\u%04x`, unit)
		default:
			text = append(text, byte(unit))
		}
	}
	return append(text, '"')
}
