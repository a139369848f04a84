package outbox

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/postrider/postrider/internal/base/eventtype"
)

// Typed is the payload of an event, as a Go type that knows how it is published. [Writer.WriteJSON] writes it, and
// consumer.Handle receives it, so its name is declared once.
type Typed interface {
	// OutboxEvent returns the event without its Payload, which is the value's JSON. Event.Type must not depend on the value.
	OutboxEvent() Event
}

// OutboxEvent returns e, so that an event with a payload of its own can be written together with typed ones.
func (e Event) OutboxEvent() Event { return e }

// Encode returns the event of a typed value, with the value's JSON as its payload. It fails if the JSON would lose a
// field's value, or if OutboxEvent sets another Payload. An [Event] is returned as it is, so to keep a payload of your own,
// pass body.OutboxEvent().
func Encode(body Typed) (Event, error) {
	if v := reflect.ValueOf(body); !v.IsValid() || v.Kind() == reflect.Pointer && v.IsNil() {
		return Event{}, errors.New("encode event: the value is nil")
	}
	e := body.OutboxEvent()
	switch body.(type) {
	case Event, *Event:
		return e, nil
	}
	payload, err := eventtype.Marshal(body)
	if err == nil && e.Payload != nil && !bytes.Equal(e.Payload, payload) {
		err = fmt.Errorf("the OutboxEvent method of %T sets a Payload, but the whole value would be written instead; "+
			"pass the method's result to keep that Payload, or leave it nil", body)
	}
	if err != nil {
		return Event{}, fmt.Errorf("encode event %s: %w", e.Type, err)
	}
	e.Payload = payload
	return e, nil
}

// WriteJSON is Write for typed values; see [Encode]. If one cannot be encoded, nothing is written.
func (w *Writer) WriteJSON(ctx context.Context, tx Tx, bodies ...Typed) (err error) {
	events := make([]Event, len(bodies))
	for i, body := range bodies {
		if events[i], err = Encode(body); err != nil {
			return err
		}
	}
	return w.Write(ctx, tx, events...)
}
