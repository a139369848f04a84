// Package decode reads a record: its type and its aggregate from any of the relay's formats, and its payload as a handler's
// type. The handler gets what was written, or an error that quotes no value.
package decode

import (
	"bytes"

	"github.com/postrider/postrider/internal/base/jsonpath"
	"github.com/postrider/postrider/internal/decode/cloudevents"
	"github.com/postrider/postrider/internal/decode/wrapper"
)

// Record is a value with its headers.
type Record struct {
	Value  []byte
	Header func(name string) []byte // It returns the last header of that name, or nil.
}

// First returns the first of these headers that is not empty.
func (r Record) First(names ...string) string {
	for _, name := range names {
		if v := r.Header(name); len(v) > 0 {
			return string(v)
		}
	}
	return ""
}

// Type returns the event's type, from the first of these headers that has one, or else from a wrapper.
func (r Record) Type(typeHeaders []string) string {
	for _, name := range typeHeaders {
		if text, _ := HeaderText(r.Header(name)); text != "" {
			return text
		}
	}
	return wrappedType(r.Value, typeHeaders)
}

// Aggregate returns the type and the id of the event's aggregate.
func (r Record) Aggregate() (kind, id string) {
	kind, id = r.First("aggregate_type"), r.First("aggregate_id")
	// An aggregate id may have quotes of its own, so another header tells the format.
	if _, isJSON := HeaderText([]byte(r.First("event_type", "event_id", "aggregate_type"))); isJSON {
		kind, _ = HeaderText([]byte(kind))
		id, _ = HeaderText([]byte(id))
	}
	return kind, id
}

// IsStructured reports whether the value is a whole CloudEvent.
func (r Record) IsStructured() bool {
	return r.Value != nil && cloudevents.Structured(string(r.Header("content-type")))
}

// Source returns the source of another producer's CloudEvent, within which alone its id is unique, or else "".
func (r Record) Source() string {
	if r.First("event_id", "id") != "" || r.First("ce_id") == "" {
		return ""
	}
	source := r.First("ce_source")
	if source == "" && r.IsStructured() {
		event, _ := cloudevents.Parse(r.Value)
		source = event.Source
	}
	return source
}

// HeaderText undoes the header formats json and json-with-schema.
func HeaderText(value []byte) (text string, isJSON bool) {
	if kind, members := wrapper.Open(value); kind == wrapper.Schema {
		return string(members["payload"].Text()), true
	}
	if bytes.HasPrefix(value, []byte(`"`)) || string(value) == "null" {
		if v, err := jsonpath.Read(value); err == nil {
			return string(v.Text()), true
		}
	}
	return string(value), false
}

// wrappedType returns the type in the outermost wrapper that has one.
func wrappedType(value []byte, names []string) string {
	for range wrapper.MaxLayers {
		kind, members := wrapper.Open(wrapper.Plain(value))
		if kind == wrapper.None {
			break
		}
		if kind == wrapper.Envelope {
			return string(members["eventType"].Text())
		}
		if kind == wrapper.Eventuate {
			return string(members["headers"].Member("event-type").Text())
		}
		for _, name := range names {
			if text := members[name].Text(); len(text) > 0 {
				return string(text)
			}
		}
		value = members["payload"]
	}
	return ""
}
