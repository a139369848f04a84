package format

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/format/connect"
	"github.com/postrider/postrider/relay/internal/format/registry"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/text/column"
	"github.com/postrider/postrider/relay/internal/text/javaprops"
	"github.com/postrider/postrider/relay/internal/text/jsontext"
	"github.com/postrider/postrider/relay/internal/text/profile"
)

// The formats of keys, values and headers.
const (
	formatRaw            = "raw"
	formatString         = "string"
	formatJSON           = "json"
	formatJSONWithSchema = "json-with-schema"
	formatConnectAvro    = "connect-avro"
	formatAvro           = "avro"
	formatJSONSchema     = "json-schema"
)

const (
	contentTypeHeader = "content-type"
	avroContentType   = "application/avro" // as in the Kafka binding of CloudEvents
)

var errNotUTF8 = errors.New("the key, the payload or a header has text that is not UTF-8, which JSON and Avro strings cannot hold")

// Converter applies the record settings that depend on column types or on a schema registry. It is safe for
// concurrent use.
type Converter struct {
	record   config.Record
	registry *registry.Registry

	id, key, payload *connect.Column
	headers          []*placement // by record.headers.add; nil for a template
	fields           []*placement // by record.value.fields
	partition        *placement
	timestamp        *placement
	traceContext     *placement

	keySubject, valueSubject subject
	valueName                record.Template
}

// placement is a column that the record settings name.
type placement struct {
	*connect.Column        // nil for an optional column that the table lacks
	carrier         string // the row header that holds its value
	micros          bool   // a time comes as microseconds since 1970
}

func (p *placement) absent() bool { return p == nil || p.Column == nil }

// text returns nil for NULL.
func (p *placement) text(e *event.Event) ([]byte, error) {
	if p.absent() {
		return nil, nil
	}
	for _, h := range slices.Backward(e.Headers) {
		if h.Name == p.carrier {
			return column.Decode(h.Value), nil
		}
	}
	return nil, fmt.Errorf("the event was parked before the record settings named column %q; retry it with the earlier settings", p.Name)
}

func (p *placement) read(e *event.Event) (connect.Datum, error) {
	text, err := p.text(e)
	if err != nil {
		return connect.Datum{}, err
	}
	return p.Read(text)
}

func (c *Converter) convert(e *event.Event, rec *event.Record) *event.Failure {
	return apply(e, rec, c.convertHeaders, c.place, c.convertKey, c.convertValue)
}

func apply(e *event.Event, rec *event.Record, steps ...func(*event.Event, *event.Record) error) *event.Failure {
	for _, step := range steps {
		err := step(e, rec)
		if failure, ok := errors.AsType[*event.Failure](err); ok {
			return failure
		} else if err != nil {
			return &event.Failure{Class: event.ClassPermanent, Code: "RECORD_NOT_CONVERTED", Text: err.Error(),
				Hint: diagnosis.Say("fix the row or the record settings, then run ").Run("postrider events retry EVENT_ID")}
		}
	}
	return nil
}

// convertHeaders expects the profile's headers, then those of record.headers.add, then the row's.
func (c *Converter) convertHeaders(e *event.Event, rec *event.Record) error {
	h := &c.record.Headers
	own, debezium := len(profile.Headers(c.record.Profile)), c.record.Profile == record.ProfileDebezium
	trace, err := c.traceHeaders(e)
	if err != nil {
		return err
	}
	converted := rec.Headers[:0]
	for i, header := range rec.Headers {
		typed := (*connect.Column)(nil)
		switch added := i - own; {
		case added < 0 && slices.Contains(h.Omit, header.Name):
			continue
		case added < 0 && debezium:
			typed = c.id
		case added >= 0 && added < len(c.headers) && c.headers[added] != nil:
			if typed = c.headers[added].Column; typed == nil {
				continue
			}
			if header.Value, err = c.headers[added].text(e); err != nil {
				return err
			}
		case c.writesAvro() && strings.EqualFold(header.Name, contentTypeHeader) && describesText(header.Value):
			header.Value = []byte(avroContentType)
		}
		if header.Value, err = c.headerValue(typed, header.Value); err != nil {
			return err
		}
		converted = append(converted, header)
	}
	rec.Headers = slices.Insert(converted, 0, trace...)
	return nil
}

// describesText tells a payload's content type from one that the user has chosen for the Avro record.
func describesText(contentType []byte) bool {
	name := strings.ToLower(string(contentType))
	return strings.HasPrefix(name, "text/") || strings.Contains(name, "json") || strings.Contains(name, "xml")
}

func (c *Converter) headerValue(typed *connect.Column, text []byte) (_ []byte, err error) {
	format := c.record.Headers.Format
	if format == formatRaw || format == formatString && typed == nil {
		return text, nil
	}
	d := connect.Text(text)
	if typed != nil {
		d, err = typed.Read(text)
	}
	switch {
	case err != nil:
		return nil, err
	case format == formatString:
		return d.Header(), nil
	case !d.IsUTF8():
		return nil, errNotUTF8
	case format == formatJSON:
		return d.JSON(len(text)), nil
	}
	return d.JSONWithSchema(len(text)), nil
}

// traceHeaders reads a trace context that is stored as Java properties.
func (c *Converter) traceHeaders(e *event.Event) (headers []event.Header, err error) {
	text, err := c.traceContext.text(e)
	if len(text) == 0 {
		return nil, err
	}
	context, _ := javaprops.Parse(text) // a broken trace must not stop the event
	for _, name := range [...]string{"traceparent", "tracestate", "baggage"} {
		if value := context[name]; value != "" {
			converted, _ := c.headerValue(nil, []byte(value))
			headers = append(headers, event.Header{Name: name, Value: converted})
		}
	}
	return headers, nil
}

// place sets the partition and the timestamp.
func (c *Converter) place(e *event.Event, rec *event.Record) error {
	if p := c.partition; !p.absent() {
		d, err := p.read(e)
		if err != nil {
			return err
		}
		if d.Value != nil {
			n, err := strconv.ParseUint(string(d.Header()), 10, 31)
			if err != nil {
				return fmt.Errorf("column %q does not hold a partition from 0 to %d", p.Name, math.MaxInt32)
			}
			rec.Partition = new(int32(n))
		}
	}
	if p := c.timestamp; !p.absent() {
		text, err := p.text(e)
		if rec.Timestamp = time.Now(); text == nil {
			return err
		}
		at, ok := connect.ParseTime(string(text), p.micros)
		if !ok || at.UnixMilli() < 0 {
			return fmt.Errorf("column %q does not hold a time from 1970 on", p.Name)
		}
		rec.Timestamp = at.Truncate(time.Millisecond)
	}
	return nil
}

func registered(format string) bool { return format == formatAvro || format == formatJSONSchema }

func (c *Converter) convertKey(e *event.Event, rec *event.Record) error {
	format := c.record.Key.Format
	if format == formatRaw || registered(format) && c.key.Schema.Type == connect.Bytes && registry.Framed(rec.Key) {
		return nil
	}
	d, err := c.key.Read(rec.Key)
	if err == nil {
		rec.Key, err = c.write(d, format, func() registry.Target { return c.keyTarget(e, rec.Topic) }, len(rec.Key))
	}
	return err
}

func (c *Converter) convertValue(e *event.Event, rec *event.Record) (err error) {
	v := &c.record.Value
	binary := c.payload.Schema.Type == connect.Bytes
	switch {
	case v.Format == formatRaw:
		return nil
	case c.IsDocument(rec.Value):
		rec.Value, err = orFailure(c.registry.Encode(c.valueTarget(e, rec.Topic), rec.Value))
		return err
	case registered(v.Format):
		return nil
	case rec.Value == nil && binary && e.Payload != nil: // the event router takes only text for blank
		rec.Value = e.Payload
	case rec.Value == nil && c.record.EmptyPayload == "tombstone" && (e.Payload != nil || c.payload.Schema.Default == nil):
		return nil
	}
	if c.keepsBytes() {
		return nil
	}
	d, err := c.value(e, rec.Value)
	if err == nil {
		rec.Value, err = c.write(d, v.Format, func() registry.Target { return c.valueTarget(e, rec.Topic) }, len(rec.Value))
	}
	return err
}

func (c *Converter) keepsBytes() bool {
	return c.payload.Schema.Type == connect.Bytes && c.record.Value.Bytes == "keep" && len(c.fields) == 0
}

func (c *Converter) writesAvro() bool {
	return c.record.Value.Format == formatAvro || c.record.Value.Format == formatConnectAvro && !c.keepsBytes()
}

func (c *Converter) value(e *event.Event, payload []byte) (connect.Datum, error) {
	v := &c.record.Value
	d, err := c.payload.Read(payload)
	if err == nil && v.Payload != "text" {
		switch expanded, err := c.expand(d); {
		case err == nil:
			d = expanded
		case v.Format != formatString || len(c.fields) > 0: // StringConverter ignores the schema, and so writes the text
			return d, fmt.Errorf("the payload cannot be expanded, because it %w", err)
		}
	}
	if err != nil || len(c.fields) == 0 {
		return d, err
	}
	envelope := connect.Datum{Schema: &connect.Schema{Type: connect.Struct, Name: c.valueName.Expand(e)}}
	envelope.Add("payload", d)
	for i, p := range c.fields {
		if p.absent() {
			continue
		}
		if d, err = p.read(e); err != nil {
			return d, err
		}
		envelope.Add(v.Fields[i].Name, d)
	}
	return envelope, nil
}

// expand gives Avro an encrypted field as a string, because $encrypted is not a valid name there.
func (c *Converter) expand(d connect.Datum) (connect.Datum, error) {
	v := &c.record.Value
	if text, _ := d.Value.(string); v.Format == formatConnectAvro && strings.Contains(text, "$encrypted") {
		quoted := connect.Text(jsontext.QuoteEncrypted([]byte(text)))
		if expanded, err := connect.Expand(quoted, c.payload.Name, v.Payload == "expand-with-nulls"); err != nil || expanded.Value != quoted.Value {
			return expanded, err
		}
	}
	return connect.Expand(d, c.payload.Name, v.Payload == "expand-with-nulls")
}

func (c *Converter) write(d connect.Datum, format string, target func() registry.Target, sizeHint int) ([]byte, error) {
	switch {
	case format != formatString && !d.IsUTF8():
		return nil, errNotUTF8
	case format == formatJSON:
		return d.JSON(sizeHint), nil
	case format == formatJSONWithSchema:
		return d.JSONWithSchema(sizeHint), nil
	case format == formatString || d.Value == nil:
		return d.Plain(), nil
	case format == formatConnectAvro:
		return orFailure(c.registry.EncodeDerived(target(), d, sizeHint))
	}
	return orFailure(c.registry.Encode(target(), d.JSON(sizeHint)))
}

func orFailure(b []byte, failure *event.Failure) ([]byte, error) {
	if failure != nil {
		return nil, failure
	}
	return b, nil
}
