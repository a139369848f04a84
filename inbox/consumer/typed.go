package consumer

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// Registration ties a handler to an event type; On makes one.
type Registration struct {
	eventType string
	handle    Handler
}

// On registers a handler for events of one type whose payload is JSON that fits T. A payload that
// does not parse or does not fit is permanent. A tombstone (no payload) gives the zero T. Fields that
// T does not have are ignored: producers add fields before consumers know them.
//
// The relay's envelopes and JSON formats are removed first, unless T describes the wrapper itself: a struct with
// its fields, or a map, interface or json.RawMessage that the whole value fits. Binary Avro is a permanent failure.
func On[T any](eventType string, handle func(ctx context.Context, tx *sql.Tx, e Event, body T) error) Registration {
	return Registration{eventType: eventType, handle: func(ctx context.Context, tx *sql.Tx, e Event) error {
		body, err := Decode[T](e)
		if err != nil {
			return err
		}
		return handle(ctx, tx, e, body)
	}}
}

// Decode reads an event's payload as On does, for other handlers. Its error is permanent.
func Decode[T any](e Event) (body T, err error) {
	if e.Payload != nil {
		if body, err = decodePayload[T](e.Payload); err != nil {
			return body, &classed{class: ClassUndecodable, err: fmt.Errorf("decode %s: %s", e.Type, sanitise(err))}
		}
	}
	return body, nil
}

// sanitise keeps the payload's own text out of the error.
func sanitise(err error) string {
	if errors.Is(err, errBinary) || errors.Is(err, errAmbiguous) {
		return err.Error()
	}
	switch e := err.(type) { //nolint:errorlint // json.Unmarshal returns these unwrapped
	case *json.SyntaxError:
		return fmt.Sprintf("not JSON (at byte %d)", e.Offset)
	case *json.UnmarshalTypeError:
		kind, _, _ := strings.Cut(e.Value, " ") // "number 1.5" holds the value
		return fmt.Sprintf("field %q: cannot decode a JSON %s into %s", e.Field, kind, e.Type)
	}
	return "cannot decode the payload into the handler's type"
}

// Unknown says what happens to an event of a type that no handler is registered for.
type Unknown int

// The policies for unknown types.
const (
	// RefuseUnknown makes it a permanent failure: nothing is overlooked.
	RefuseUnknown Unknown = iota
	// SkipUnknown takes it as applied: for topics with types that are not this service's business. A record
	// without a type still fails, since it may be of any type.
	SkipUnknown
)

// Types returns a handler that picks the registration by the event's type. Of other types it makes a
// permanent failure; TypesOr says otherwise. Registering a type twice is an error of every call.
func Types(registrations ...Registration) Handler { return TypesOr(RefuseUnknown, registrations...) }

// TypesOr is Types with a policy for other types.
func TypesOr(unknown Unknown, registrations ...Registration) Handler {
	byType := make(map[string]Handler, len(registrations))
	var twice error
	for _, r := range registrations {
		if _, found := byType[r.eventType]; found {
			twice = fmt.Errorf("event type %q is registered twice", r.eventType)
		}
		byType[r.eventType] = r.handle
	}
	return func(ctx context.Context, tx *sql.Tx, e Event) error {
		if twice != nil {
			return twice
		}
		handle, found := byType[e.Type]
		if !found {
			// A handler may be registered for the header as it is written, or for "" if there is no such header.
			handle, found = byType[firstHeader(e, "event_type", "ce_type")]
		}
		switch {
		case found:
			return handle(ctx, tx, e)
		case e.Type == "":
			return Permanent(errors.New("the record has no event type\n" +
				`name its header in Options.TypeHeaders, or register a handler for the type ""`))
		case unknown == SkipUnknown:
			return nil
		}
		return Permanent(fmt.Errorf("no handler for event type %q", e.Type))
	}
}
