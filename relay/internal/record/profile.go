package record

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/replaytime"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/text/column"
	"github.com/postrider/postrider/relay/internal/text/credential"
)

// The record profiles, which select the headers that identify an event.
const (
	ProfilePostrider = "postrider" // event_id, event_type, aggregate_type, aggregate_id and content-type
	ProfileDebezium  = "debezium"  // id, as in Debezium's outbox event router

	ProfileCloudEventsBinary     = "cloudevents-binary"     // as ProfilePostrider, with CloudEvents attributes in ce_ headers
	ProfileCloudEventsStructured = "cloudevents-structured" // as ProfilePostrider, with a JSON CloudEvent as the value
)

// replayHeader is on the rows of events that an operator has replayed.
const replayHeader = "postrider_replay"

// HeaderTemplate is a header whose value is built from the event's columns.
type HeaderTemplate struct {
	Name  string
	Value Template
}

// headers returns the profile's headers, then the configured ones, then the row's.
func (c *Encoder) headers(e *event.Event) []event.Header {
	var hs []event.Header
	if c.Profile == ProfileDebezium {
		hs = append(make([]event.Header, 0, 1+len(c.AddHeaders)+len(e.Headers)), event.Header{Name: "id", Value: []byte(e.ID)})
	} else {
		hs = c.postriderHeaders(e)
	}
	for _, h := range c.AddHeaders {
		hs = append(hs, event.Header{Name: h.Name, Value: []byte(h.Value.Expand(e))})
	}
	own := hs
	for _, h := range e.Headers {
		taken := slices.ContainsFunc(own, func(o event.Header) bool { return strings.EqualFold(o.Name, h.Name) })
		if taken = taken || c.Convert != nil && column.IsHeader(h.Name); !taken && !contains(identityHeaders, h.Name) && !c.withholds(h.Name) {
			hs = append(hs, h)
			if h.Name == replayHeader && !e.CreatedAt.IsZero() {
				hs = append(hs, event.Header{Name: replaytime.Header, Value: e.CreatedAt.UTC().AppendFormat(nil, time.RFC3339)})
			}
		}
	}
	if c.cloudEvents() {
		return c.withAttributes(hs, e)
	}
	return hs
}

func (c *Encoder) withholds(rowHeader string) bool {
	return credential.Withheld(c.DenyHeaders, c.AllowHeaders, rowHeader)
}

// blank follows Java's String.trim, which the event router uses.
func blank(payload []byte) bool {
	return !slices.ContainsFunc(payload, func(b byte) bool { return b > ' ' })
}

// compactJSON returns a value that is not JSON unchanged.
func compactJSON(value []byte) []byte {
	var b bytes.Buffer
	if json.Compact(&b, value) != nil {
		return value
	}
	return b.Bytes()
}
