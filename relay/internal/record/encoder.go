package record

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
)

// Envelope says what the record's value is.
type Envelope string

// The envelopes.
const (
	EnvelopeNone Envelope = "none" // the payload's bytes as they are
	EnvelopeJSON Envelope = "json" // {"eventId", "eventType", "aggregateId", "occurredAt", "payload"}

	EnvelopeEventuate Envelope = "eventuate" // {"headers", "payload"}, with the payload as a string
)

// DefaultContentType is the content-type header of events whose row names none.
const DefaultContentType = "application/json"

// Encoder turns an event into its record.
type Encoder struct {
	Envelope    Envelope // defaults to EnvelopeNone
	ContentType string   // defaults to DefaultContentType

	// DenyHeaders are row headers that are not published; case is ignored, and * and ? are wildcards. They add to
	// the names of credentials, such as authorization, cookie, api_key and access_token.
	DenyHeaders []string
	// AllowHeaders are whole names of row headers that are published although they are denied.
	AllowHeaders []string

	Profile          string           // defaults to ProfilePostrider
	Source           string           // the CloudEvents source attribute; defaults to /postrider
	AddHeaders       []HeaderTemplate // follow the profile's headers and replace row headers of the same name
	TombstoneOnEmpty bool             // an empty or blank payload becomes a tombstone
	CompactJSON      bool             // remove whitespace between JSON tokens

	// Validate and then Transform, if set, see every event but tombstones before the envelope is added. They are
	// called concurrently, must not modify the event, and must not quote its payload in a Failure.
	Validate func(*event.Event) *event.Failure
	// Transform returns the payload to publish. It also applies to dead-letter records, which have no payload if
	// either function fails.
	Transform func(*event.Event) ([]byte, *event.Failure)
	// Convert, if set, rewrites each finished record, including tombstones but not dead-letter records. It is called
	// concurrently. It may replace the record's key, value and header values, but must not modify their bytes.
	Convert func(*event.Event, *event.Record) *event.Failure
}

// identityHeaders are written from the row's columns; a row header of the same name, in any case, is
// left out, so that the inbox never finds two ids.
var identityHeaders = []string{"event_id", "event_type", "aggregate_type", "aggregate_id"}

// Encode builds the record for the destination. A null payload is a tombstone in every envelope.
func (c *Encoder) Encode(e *event.Event, d Destination) (event.Record, *event.Failure) {
	rec, failure := c.build(e, d)
	if failure != nil || c.Convert == nil {
		return rec, failure
	}
	converted := rec // only this copy escapes to the heap
	if failure := c.Convert(e, &converted); failure != nil {
		return event.Record{}, failure
	}
	return converted, nil
}

func (c *Encoder) build(e *event.Event, d Destination) (event.Record, *event.Failure) {
	rec := event.Record{Topic: d.Topic, Partition: d.Partition, Headers: c.headers(e)}
	if d.Key != nil {
		rec.Key = []byte(*d.Key)
	}
	if c.tombstone(e) {
		return c.applyContentMode(rec)
	}
	e, failure := c.prepare(e)
	if failure != nil {
		return event.Record{}, failure
	}
	rec.Value = e.Payload
	switch c.Envelope {
	case EnvelopeJSON:
		rec.Value, failure = envelope(e)
	case EnvelopeEventuate:
		rec.Value, failure = c.eventuateEnvelope(e)
	}
	if failure != nil {
		return event.Record{}, failure
	}
	if c.CompactJSON {
		rec.Value = compactJSON(rec.Value)
	}
	return c.applyContentMode(rec)
}

func (c *Encoder) postriderHeaders(e *event.Event) []event.Header {
	hs := make([]event.Header, 0, 5+len(c.AddHeaders)+len(e.Headers))
	own := [5]struct{ name, value string }{{"event_id", e.ID}, {"event_type", e.Type}, {"aggregate_type", e.AggregateType},
		{"aggregate_id", e.AggregateID}, {"content-type", c.contentType(e)}}
	size := 0
	for i := range own {
		size += len(own[i].value)
	}
	values := make([]byte, 0, size) // of all, in one allocation: this is the hot path
	for i := range own {
		first := len(values)
		values = append(values, own[i].value...)
		hs = append(hs, event.Header{Name: own[i].name, Value: values[first:len(values):len(values)]})
	}
	return hs
}

// contentType lets the row's own header win, since only the service knows what it wrote.
func (c *Encoder) contentType(e *event.Event) string {
	for _, h := range e.Headers {
		if strings.EqualFold(h.Name, "content-type") {
			return string(h.Value)
		}
	}
	if attribute := c.rowAttribute(e, "datacontenttype"); attribute != "" {
		return attribute
	}
	if c.ContentType != "" {
		return c.ContentType
	}
	return DefaultContentType
}

// contains compares without case.
func contains(names []string, name string) bool {
	return slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(n, name) })
}

// envelope splices the payload in byte for byte: numbers, spaces and key order stay as the service
// wrote them (re-encoding would round large integers).
func envelope(e *event.Event) ([]byte, *event.Failure) {
	if !json.Valid(e.Payload) {
		return nil, &event.Failure{Class: event.ClassPermanent, Code: "PAYLOAD_NOT_JSON",
			Text: "the payload is not JSON, which record.envelope: json requires",
			Hint: diagnosis.Say("set record.envelope: none, or write JSON payloads")}
	}
	b := bytes.NewBuffer(make([]byte, 0, len(e.Payload)+192))
	field := func(lead, name, value string) {
		b.WriteString(lead)
		b.WriteString(`"` + name + `":`)
		if !utf8.ValidString(value) { // replacement characters would make different binary ids equal
			value = `\x` + hex.EncodeToString([]byte(value))
		}
		text, _ := json.Marshal(value) // a string always encodes
		b.Write(text)
	}
	field("{", "eventId", e.ID)
	field(",", "eventType", e.Type)
	field(",", "aggregateId", e.AggregateID)
	if !e.CreatedAt.IsZero() {
		field(",", "occurredAt", e.CreatedAt.UTC().Format(time.RFC3339Nano))
	}
	b.WriteString(`,"payload":`)
	b.Write(e.Payload)
	b.WriteByte('}')
	return b.Bytes(), nil
}
