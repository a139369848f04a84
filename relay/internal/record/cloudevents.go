package record

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/decode/cloudevents"
	"github.com/postrider/postrider/relay/internal/event"
)

func (c *Encoder) cloudEvents() bool {
	return c.Profile == ProfileCloudEventsBinary || c.Profile == ProfileCloudEventsStructured
}

// withAttributes adds the headers of binary mode. A ce_ header in hs overrides the attribute's default.
func (c *Encoder) withAttributes(hs []event.Header, e *event.Event) []event.Header {
	var created string
	if !e.CreatedAt.IsZero() {
		created = e.CreatedAt.UTC().Format(time.RFC3339Nano)
	}
	for i, h := range hs {
		if name, ok := cloudevents.Attribute(h.Name); ok {
			hs[i].Name = "ce_" + name
		}
	}
	hs = slices.DeleteFunc(hs, func(h event.Header) bool {
		name, ok := cloudevents.Attribute(h.Name)
		return ok && (len(h.Value) == 0 || cloudevents.Reserved(name))
	})
	for _, attribute := range [...][2]string{
		{"ce_specversion", "1.0"}, {"ce_id", e.ID}, {"ce_source", cmp.Or(c.Source, "/postrider")},
		{"ce_type", cmp.Or(e.Type, c.rowAttribute(e, "type"), e.AggregateType, "outbox.event")}, {"ce_subject", e.AggregateID},
		{"ce_time", created}, {"ce_aggregatetype", e.AggregateType},
		{"ce_traceparent", headerValue(hs, "traceparent")}, {"ce_tracestate", headerValue(hs, "tracestate")},
	} {
		name, value := attribute[0], attribute[1]
		if value == "" || headerValue(hs, name) != "" {
			continue
		}
		if !cloudevents.IsText(value) {
			value = `\x` + hex.EncodeToString([]byte(value))
		}
		hs = append(hs, event.Header{Name: name, Value: []byte(value)})
	}
	return hs
}

// rowAttribute returns a reserved attribute from the row's ce_ headers, for an event that lacks its column. An
// invalid value is ignored.
func (c *Encoder) rowAttribute(e *event.Event, attribute string) string {
	if !c.cloudEvents() {
		return ""
	}
	for _, h := range e.Headers {
		name, _ := cloudevents.Attribute(h.Name)
		if name == attribute && !c.withholds(h.Name) && cloudevents.Check(name, string(h.Value)) == nil {
			return string(h.Value)
		}
	}
	return ""
}

func headerValue(hs []event.Header, name string) string {
	if i := slices.IndexFunc(hs, func(h event.Header) bool { return h.Name == name }); i >= 0 {
		return string(hs[i].Value)
	}
	return ""
}

// applyContentMode checks the attributes of a CloudEvents record and, in structured mode, moves them into the value.
// A tombstone stays in binary mode, the only one that allows a null value.
func (c *Encoder) applyContentMode(rec event.Record) (event.Record, *event.Failure) {
	if !c.cloudEvents() {
		return rec, nil
	}
	attributes := make(map[string]string, len(rec.Headers))
	others := make([]event.Header, 0, len(rec.Headers))
	for i, h := range rec.Headers {
		name, ok := cloudevents.Attribute(h.Name)
		if h.Name == "content-type" {
			name = "datacontenttype"
		} else if !ok {
			others = append(others, h)
			continue
		}
		value := string(h.Value)
		err := cloudevents.Check(name, value)
		if err == nil && !c.configures(name, value) {
			value, err = cloudevents.Normalize(name, value)
		}
		if err != nil {
			return event.Record{}, &event.Failure{Class: event.ClassPermanent, Code: "INVALID_CLOUDEVENT",
				Text: fmt.Sprintf("header %.64q %v", h.Name, err),
				Hint: diagnosis.Say("correct the row's header, or add a ce_ header to record.headers.deny")}
		}
		if attributes[name] = value; value != string(h.Value) {
			rec.Headers[i].Value = []byte(value)
		}
	}
	if c.Profile == ProfileCloudEventsStructured && rec.Value != nil && !cloudevents.Structured(attributes["datacontenttype"]) {
		rec.Value = cloudevents.Format(attributes, rec.Value)
		rec.Headers = append(others, event.Header{Name: "content-type", Value: []byte(cloudevents.MediaType + "; charset=UTF-8")},
			event.Header{Name: cloudevents.WrappedHeader, Value: []byte("true")})
	}
	return rec, nil
}

// configures reports whether an attribute's value is a constant of the configuration. Consumers match on those, so they
// keep their bytes, and the configuration warns of any that Java rejects.
func (c *Encoder) configures(attribute, value string) bool {
	return attribute == "source" && value == c.Source || slices.ContainsFunc(c.AddHeaders, func(h HeaderTemplate) bool {
		name, _ := cloudevents.Attribute(h.Name)
		text, _ := h.Value.Static()
		return name == attribute && text == value
	})
}
