package tracing

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
)

// Sink returns a sink that traces each Write.
func (t *Tracer) Sink(inner event.Sink) event.Sink {
	if t == nil {
		return inner
	}
	return sink{inner, t}
}

type sink struct {
	event.Sink
	tracer *Tracer
}

func (s sink) Write(ctx context.Context, records []event.Record, report func(int, event.Result)) {
	span := s.tracer.start(ctx, records)
	if !span.IsRecording() {
		s.Sink.Write(ctx, records, report)
		return
	}
	// Results may arrive after Write has returned.
	var reported atomic.Int64
	s.Sink.Write(ctx, records, func(i int, result event.Result) {
		addResult(span, &records[i], result) // first: report releases the record's memory
		if reported.Add(1) == int64(len(records)) {
			span.End()
		}
		report(i, result)
	})
}

// Term returns a term that traces each Commit of records.
func (t *Tracer) Term(inner cdc.Term) cdc.Term {
	if t == nil {
		return inner
	}
	return term{inner, t}
}

type term struct {
	cdc.Term
	tracer *Tracer
}

func (t term) Commit(ctx context.Context, records []event.Record, checkpoint []byte) ([]event.Result, error) {
	span := t.tracer.start(ctx, records)
	defer span.End()
	results, err := t.Term.Commit(ctx, records, checkpoint)
	if !span.IsRecording() {
		return results, err
	}
	// One failure aborts the whole transaction.
	var aborted *event.Failure
	if err != nil && !errors.As(err, &aborted) {
		aborted = &event.Failure{Code: "_OTHER"}
	} else if slices.ContainsFunc(results, func(r event.Result) bool { return r.Failure != nil }) {
		aborted = &event.Failure{Class: event.ClassHeld, Code: "TRANSACTION_ABORTED"}
	}
	for i := range records {
		result := event.Result{Failure: aborted}
		if err == nil && (aborted == nil || results[i].Failure != nil) {
			result = results[i]
		}
		addResult(span, &records[i], result)
	}
	return results, err
}

// start begins a new trace, since a batch holds the events of many requests. An empty batch gets a no-op span.
func (t *Tracer) start(ctx context.Context, records []event.Record) trace.Span {
	if len(records) == 0 {
		return trace.SpanFromContext(context.Background())
	}
	name, topic := "send", records[0].Topic
	attrs := []attribute.KeyValue{
		attribute.String("messaging.system", "kafka"),
		attribute.String("messaging.operation.name", "send"),
		attribute.String("messaging.operation.type", "send"),
		attribute.Int("messaging.batch.message_count", len(records)),
	}
	if !slices.ContainsFunc(records, func(r event.Record) bool { return r.Topic != topic }) {
		name += " " + validText(topic)
		attrs = append(attrs, attribute.String("messaging.destination.name", validText(topic)))
	}
	_, span := t.tracer.Start(ctx, name, trace.WithNewRoot(), trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(attrs...))
	return span
}

// addResult records a failure, and links to the span that wrote the event.
func addResult(span trace.Span, record *event.Record, result event.Result) {
	failure := result.Failure
	if failure != nil {
		span.SetStatus(codes.Error, "")
		if failure.Class != event.ClassHeld { // a consequence must not hide the cause
			span.SetAttributes(attribute.String("error.type", failure.Code))
		}
	}
	parent := header(record, "traceparent")
	if parent == "" {
		return
	}
	writer := trace.SpanContextFromContext(propagation.TraceContext{}.Extract(context.Background(), propagation.MapCarrier{"traceparent": parent}))
	if !writer.IsSampled() {
		return // links are limited, and this one would lead nowhere
	}
	attrs := append(make([]attribute.KeyValue, 0, 4), attribute.String("messaging.destination.name", validText(record.Topic)))
	if id := cmp.Or(header(record, "event_id"), header(record, "id")); id != "" { // Debezium's profile uses "id"
		attrs = append(attrs, attribute.String("messaging.message.id", validText(id)))
	}
	if failure != nil {
		attrs = append(attrs, attribute.String("error.type", failure.Code))
	} else {
		attrs = append(attrs, attribute.String("messaging.destination.partition.id", strconv.Itoa(int(result.Receipt.Partition))),
			attribute.Int64("messaging.kafka.offset", result.Receipt.Offset))
	}
	span.AddLink(trace.Link{SpanContext: writer, Attributes: attrs})
}

func header(record *event.Record, name string) string {
	for _, h := range record.Headers {
		if h.Name == name {
			return string(h.Value)
		}
	}
	return ""
}

// validText replaces invalid UTF-8, with which the whole export would fail.
func validText(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }
