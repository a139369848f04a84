package consumer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/decode/cloudevents"
	"github.com/postrider/postrider/internal/decode/wrapper"
	"github.com/postrider/postrider/internal/inbox/txn"
	"github.com/postrider/postrider/outbox"
)

// unwrap replaces a structured CloudEvent with its data, and sets content-type, ce_id and ce_source to match. It leaves another
// producer's event alone if ids can identify it as it is, because existing handlers parse such envelopes themselves.
func unwrap(e *Event, ids inbox.IDSource) error {
	if !e.record().IsStructured() {
		return nil
	}
	if e.Header(cloudevents.WrappedHeader) == nil {
		if _, err := ids.ID(inbox.Record{Value: e.Payload, Headers: e.Headers}); err == nil {
			return nil
		}
	}
	event, err := cloudevents.Parse(wrapper.Plain(e.Payload))
	if err != nil {
		return classify(ClassUndecodable, err)
	}
	e.Payload, e.Type = event.Data, cmp.Or(e.Type, event.Type)
	e.Headers = slices.DeleteFunc(e.Headers, func(h Header) bool { return h.Name == "content-type" || h.Name == cloudevents.WrappedHeader })
	e.Headers = append(e.Headers, Header{Name: "content-type", Value: []byte(event.ContentType)},
		Header{Name: "ce_id", Value: []byte(event.ID)}, Header{Name: "ce_source", Value: []byte(event.Source)})
	if event.DataRef != "" {
		e.Headers = append(e.Headers, Header{Name: "ce_dataref", Value: []byte(event.DataRef)})
	}
	return nil
}

// sourcedID returns the identity of another producer's CloudEvent, whose id is unique only within its source, or else "".
func sourcedID(e Event) string {
	source := e.record().Source()
	switch id := source + " " + e.ID; { // A source is a URI, and so has no space.
	case source == "":
		return ""
	case len(id) > maxParkedID:
		return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(id)))
	default:
		return id
	}
}

// findBareIDs lets the inbox see an event as a duplicate if it has stored it without its source. The query is no part of
// the handler's transaction, whose snapshot it would start.
func (a *applier) findBareIDs(ctx context.Context, b batch) error {
	var args []any
	for _, d := range b {
		if d.bareID != "" && isParkable(d.event.ID) && isParkable(d.bareID) {
			args = append(args, d.bareID)
		}
	}
	if len(args) == 0 {
		return nil
	}
	table, _ := a.Dialect.QuoteTable(a.Inbox.Table)
	group := "?"
	if a.Dialect == outbox.Postgres {
		// The subquery hides the name from the planner, which would scan a group that its statistics lack.
		group = "(SELECT ?::text)"
	}
	query := "SELECT event_id FROM " + table + txn.Numbered(a.Dialect, " WHERE event_id IN (?"+strings.Repeat(", ?", len(args)-1)+") AND consumer_group = "+group)
	stored, err := a.pool.ReadOwn(ctx, query, append(args, a.Group)...)
	if err != nil {
		return fmt.Errorf("look up events in inbox_events: %w", err)
	}
	for _, d := range b {
		if d.bareID != "" && slices.Contains(stored, d.bareID) {
			d.record.EventID = d.bareID
		}
	}
	return nil
}
