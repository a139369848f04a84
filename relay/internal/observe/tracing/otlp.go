package tracing

import (
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/protobuf/encoding/protowire"
)

// encodeRequest builds an ExportTraceServiceRequest with the fields that the relay's spans use. Field numbers are
// from opentelemetry/proto/trace/v1/trace.proto; the tests decode the result with its generated types.
func encodeRequest(spans []sdk.ReadOnlySpan) message {
	scopeSpans := message{}.bytes(1, message{}.text(1, scope))
	for _, s := range spans {
		scopeSpans = scopeSpans.bytes(2, encodeSpan(s))
	}
	resource := message{}.attributes(1, spans[0].Resource().Attributes())
	resourceSpans := message{}.bytes(1, resource).bytes(2, scopeSpans)
	return message{}.bytes(1, resourceSpans)
}

func encodeSpan(s sdk.ReadOnlySpan) message {
	m := encodeIDs(s.SpanContext()).text(5, s.Name()).varint(6, int64(s.SpanKind())).
		time(7, s.StartTime()).time(8, s.EndTime()).
		attributes(9, s.Attributes()).varint(14, int64(s.DroppedLinks()))
	for _, link := range s.Links() {
		m = m.bytes(13, encodeIDs(link.SpanContext).attributes(4, link.Attributes))
	}
	if s.Status().Code == codes.Error {
		const statusCodeError = 2
		m = m.bytes(15, message{}.varint(3, statusCodeError))
	}
	return m
}

// encodeIDs begins a Span or a Link.
func encodeIDs(c trace.SpanContext) message {
	traceID, spanID := c.TraceID(), c.SpanID()
	return message{}.bytes(1, traceID[:]).bytes(2, spanID[:])
}

// message is an encoded protobuf message. Each method appends a field.
type message []byte

func (m message) bytes(field protowire.Number, v []byte) message {
	return protowire.AppendBytes(protowire.AppendTag(m, field, protowire.BytesType), v)
}

// text replaces invalid UTF-8, for which a collector would reject the whole request.
func (m message) text(field protowire.Number, v string) message {
	return m.bytes(field, []byte(strings.ToValidUTF8(v, "\uFFFD")))
}

func (m message) varint(field protowire.Number, v int64) message {
	return protowire.AppendVarint(protowire.AppendTag(m, field, protowire.VarintType), uint64(v))
}

func (m message) time(field protowire.Number, v time.Time) message {
	return protowire.AppendFixed64(protowire.AppendTag(m, field, protowire.Fixed64Type), uint64(v.UnixNano()))
}

func (m message) attributes(field protowire.Number, attrs []attribute.KeyValue) message {
	for _, a := range attrs {
		var value message
		if a.Value.Type() == attribute.INT64 {
			value = value.varint(3, a.Value.AsInt64())
		} else {
			value = value.text(1, a.Value.String())
		}
		m = m.bytes(field, message{}.text(1, string(a.Key)).bytes(2, value))
	}
	return m
}
