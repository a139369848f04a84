package infer

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

const (
	bytesType = "application/octet-stream"
	xmlType   = "application/xml"
)

// contentType keeps records from claiming to be JSON when the payloads are something else.
func (in *inference) contentType(cfg *config.Loaded, m *mapping.Mapping, events []event.Event) {
	const key = "record.content_type"
	if in.has(key) || !labelsPayload(cfg.Record) {
		return
	}
	c := in.column(m.Columns.Payload)
	// A payload that could not be computed is replaced by its whole column, which says nothing about it.
	events = filter(events, func(e event.Event) bool {
		return len(bytes.TrimSpace(e.Payload)) > 0 && (c != nil || e.Malformed == nil)
	})
	// The setting applies to the rows that name no type. If all do, they are still the best guide to one that will not.
	unnamed := filter(events, func(e event.Event) bool {
		return !slices.ContainsFunc(e.Headers, func(h event.Header) bool { return strings.EqualFold(h.Name, "content-type") })
	})
	if unnamed != nil {
		events = unnamed
	}
	types := distinct(mapEach(events, func(e event.Event) string { return mediaType(e.Payload) }))
	value, evidence := bytesType, "the sampled payloads are not JSON"
	switch {
	case len(types) > 1:
		evidence = "the sampled payloads are not all JSON"
	case len(types) == 1 && types[0] != record.DefaultContentType:
		value = types[0]
	case len(types) == 1 || c == nil || m.Table.Own:
		return
	case strings.EqualFold(c.sqlType, "xml"):
		value, evidence = xmlType, c.name+" is an XML column"
	case c.kind == binary:
		evidence = c.name + " is binary, and no row shows that it holds JSON"
	default:
		return
	}
	in.set(key, value, evidence)
	if unnamed != nil || events == nil && !m.Has(mapping.ContentType) {
		in.warn("%s, so the content type is %s; set %s if consumers expect another", evidence, value, key)
	}
}

// labelsPayload reports whether records have a content type, and it describes the payload as it is stored.
func labelsPayload(r config.Record) bool {
	stored := r.Value.Format == "raw" || r.Value.Format == "string" || r.Value.Bytes == "keep"
	return stored && r.Envelope == record.EnvelopeNone && r.Profile != record.ProfileDebezium
}

// mediaType does not try to tell Avro from Protobuf, whose bytes look alike without a schema.
func mediaType(payload []byte) string {
	cut, trimmed := len(payload) >= sampleChars, bytes.TrimSpace(payload)
	unprintable := func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) }
	switch {
	case json.Valid(payload), cut && startsJSON(payload):
		return record.DefaultContentType
	// Protobuf's first field is often a string, whose tag is a line feed.
	case !utf8.Valid(payload), bytes.ContainsFunc(payload, unprintable), payload[0] == '\n':
		return bytesType
	case trimmed[0] == '<' && (cut || bytes.HasSuffix(trimmed, []byte(">"))):
		return xmlType
	}
	return "text/plain"
}

func startsJSON(prefix []byte) bool {
	return errors.Is(json.NewDecoder(bytes.NewReader(prefix)).Decode(new(json.RawMessage)), io.ErrUnexpectedEOF)
}
