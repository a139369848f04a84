package engine

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// reportSent passes an acknowledged event to the hooks and the log.
func (s *sender) reportSent(e *tracked, r event.Receipt, now, started time.Time) {
	s.o.Hooks.Sent(e.Event, r, s.latencies.acked(e, now), now.Sub(started))
	level, message := slog.LevelDebug, "event sent"
	if e.RetryCount > 0 && !isRequeued(e) {
		level, message = slog.LevelInfo, "event sent after a failure"
	}
	if s.o.Logger.Enabled(context.Background(), level) {
		s.o.Logger.Log(context.Background(), level, message, append(eventAttrs(e, e.RetryCount),
			"topic", r.Topic, "partition", r.Partition, "offset", r.Offset)...)
	}
}

// isRequeued reports whether the event was replayed or retried by an operator, or has waited for its topic. Such events come in thousands.
func isRequeued(e *tracked) bool {
	return e.State == event.StateFailed && (e.RetryCount == 0 || event.Replayed(e.Event))
}

// reportRequeued logs one line for those among a batch's acknowledged events.
func (s *sender) reportRequeued(acked []pendingMark) {
	first, n := "", 0
	for i := range acked {
		if e := acked[i].event; isRequeued(e) {
			first, n = cmp.Or(first, e.ID), n+1
		}
	}
	if n > 0 {
		s.o.Logger.Info("events sent after a replay, a retry or a wait", "events", n, "first_event_id", first)
	}
}

// reportFailure passes a failure to the hooks and the log. It never logs the payload.
func (s *sender) reportFailure(e *tracked, topic string, f *event.Failure, next event.State) {
	s.o.Hooks.Failed(e.Event, f, next)
	s.latencies.failed(e, next)
	first := s.status.failed(f)
	level, message := slog.LevelWarn, "event failed; it will be retried"
	class, tries := f.Class, e.RetryCount
	if next == event.StateDead || f.Class == event.ClassRetriable {
		tries++ // The mark is about to count this attempt.
	} else if f.Class == event.ClassPermanent {
		class = event.ClassUnavailable // The cause may pass within the grace period.
	}
	switch {
	case next == event.StateDead:
		level, message = slog.LevelError, "event is DEAD; an operator must retry or discard it"
	case next == event.StateNew || f.Class != event.ClassRetriable:
		if !first {
			return // Log an outage or a missing topic once, not for every event and attempt.
		}
		message = "cannot publish: " + f.Text + "; events wait and are retried without using up attempts"
		if f.Class == event.ClassPermanent && f.Grace > 0 {
			message = "cannot publish: " + f.Text + "; its events become DEAD if this lasts " + f.Grace.String()
		}
	}
	attrs := append(eventAttrs(e, tries), "class", string(class), "code", f.Code, "error", f.Text, "hint", f.Hint)
	if topic != "" {
		attrs = append(attrs, "topic", topic)
	}
	if next != event.StateDead && f.Class == event.ClassPermanent && f.Grace > 0 {
		attrs = append(attrs, "dead_after", f.Grace.String()) // It counts from the first rejection.
	}
	s.o.Logger.Log(context.Background(), level, message, attrs...)
}

// eventAttrs returns the log fields that identify an event and count its attempts.
func eventAttrs(e *tracked, tries int) []any {
	attrs := []any{"event_id", e.ID, "aggregate_id", e.AggregateID, "event_type", e.Type, "retry_count", tries}
	if id := traceID(e.Event); id != "" {
		attrs = append(attrs, "trace_id", id)
	}
	return attrs
}

// traceID returns the trace id of a W3C traceparent header, or "" if there is none.
func traceID(e *event.Event) string {
	for _, h := range e.Headers {
		if h.Name == "traceparent" {
			if parts := strings.Split(string(h.Value), "-"); len(parts) >= 4 && len(parts[1]) == 32 {
				return parts[1]
			}
		}
	}
	return ""
}
