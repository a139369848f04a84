package consumer

import (
	"bytes"

	"github.com/postrider/postrider/internal/base/jsonpath"
	"github.com/postrider/postrider/internal/decode/wrapper"
)

var defaultTypeHeaders = []string{"event_type", "ce_type", "eventType"}

// describe sets the event's type and aggregate.
func describe(e *Event, typeHeaders []string) {
	for _, name := range typeHeaders {
		if e.Type, _ = headerText(e.Header(name)); e.Type != "" {
			break
		}
	}
	if e.Type == "" {
		e.Type = wrappedType(e.Payload, typeHeaders)
	}
	e.AggregateType, e.AggregateID = firstHeader(*e, "aggregate_type"), firstHeader(*e, "aggregate_id")
	// An aggregate id may have quotes of its own, so another header tells the format.
	if _, isJSON := headerText([]byte(firstHeader(*e, "event_type", "event_id", "aggregate_type"))); isJSON {
		e.AggregateType, _ = headerText([]byte(e.AggregateType))
		e.AggregateID, _ = headerText([]byte(e.AggregateID))
	}
}

// headerText undoes the header formats json and json-with-schema.
func headerText(value []byte) (text string, isJSON bool) {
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
