package format

import (
	"cmp"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/jsonpath"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/format/registry"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/text/profile"
)

// This file serves the commands that check published records against their rows.

// IDHeader returns the name of the header that holds the event id, or "" if no header does.
func (c *Converter) IDHeader() string {
	h := &c.record.Headers
	if own := profile.Headers(c.record.Profile)[0]; !slices.Contains(h.Omit, own) {
		return own
	}
	for i, p := range c.headers {
		if !p.absent() && p.Name == c.id.Name || h.Add[i].Value == "${event_id}" {
			return h.Add[i].Name
		}
	}
	return ""
}

// EventID returns the id that a value of IDHeader stands for.
func (c *Converter) EventID(value []byte) string {
	format := c.record.Headers.Format
	if format == formatJSON || format == formatJSONWithSchema {
		document, _ := jsonpath.Read(value) // nil for a record in another format
		if format == formatJSONWithSchema {
			document = document.Find(jsonpath.Path{{Name: "payload"}})
		}
		return c.id.EventID(cmp.Or(string(document.Text()), string(value)), c.record.Profile != record.ProfileDebezium)
	}
	if format == formatRaw || c.record.Profile != record.ProfileDebezium {
		return string(value)
	}
	return c.id.EventID(string(value), false)
}

// ConvertForComparison is the encoder's Convert, except that it leaves a value as it is if IsDocument holds for it.
// Encoding it again would only repeat the encoder's mistakes.
func (c *Converter) ConvertForComparison(e *event.Event, rec *event.Record) *event.Failure {
	if !c.IsDocument(rec.Value) {
		return c.convert(e, rec)
	}
	// Loading the subject tells a wrong URL from an unknown id, and finds schemas that an id alone would not.
	if failure := c.registry.Check(c.valueTarget(e, rec.Topic), false); failure != nil && failure.Class == event.ClassUnavailable {
		return failure
	}
	return apply(e, rec, c.convertHeaders, c.place, c.convertKey)
}

// EncodesDocuments reports whether values are JSON documents under schemas that the user has registered.
func (c *Converter) EncodesDocuments() bool { return registered(c.record.Value.Format) }

// IsDocument reports whether a value that is not yet converted will be encoded under a registered schema.
func (c *Converter) IsDocument(value []byte) bool {
	return c.EncodesDocuments() && value != nil && !registry.Framed(value)
}

// ValueSubject returns the subject of an event's value.
func (c *Converter) ValueSubject(e *event.Event, topic string) string {
	return c.valueSubject.expand(e, topic)
}

// Compare decodes a published value under the schema that it carries, and says how it differs from its document.
// The error is a *event.Failure only if the registry is unavailable.
func (c *Converter) Compare(published, document []byte, subject, eventType string) error {
	to := registry.Target{Subject: subject, Kind: schemaKind(c.record.Value.Format), EventType: eventType}
	return c.registry.Compare(to, published, document)
}

// Content returns a record's key and value in forms that do not depend on the versions of their schemas. It leaves
// alone a value that Compare is for.
func (c *Converter) Content(topic string, key, value []byte) (_, _ []byte, failure *event.Failure) {
	var e event.Event // A record's event is not known yet, and only the context of its subject matters.
	if usesRegistry(c.record.Key.Format) {
		key, failure = c.registry.Content(c.keyTarget(&e, topic), key)
	}
	if c.record.Value.Format == formatConnectAvro && failure == nil {
		value, failure = c.registry.Content(c.valueTarget(&e, topic), value)
	}
	return key, value, failure
}

// IgnoresHeader is true for the content type of Avro records, which older relays left as that of the payload.
func (c *Converter) IgnoresHeader(name string) bool {
	return c.writesAvro() && strings.EqualFold(name, contentTypeHeader)
}
