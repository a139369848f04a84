package consumer

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/internal/decode"
	"github.com/postrider/postrider/outbox"
)

// Registration ties a handler to event types. On, Handle and Ignore return one, for Types or TypesOr.
type Registration struct {
	types  []string
	handle Handler
	err    error // a mistake that Types reports
}

// On registers a handler for events of one type whose payload is JSON that fits T. Fields that T does not have are
// ignored: producers add fields before consumers know them. These are permanent failures: a payload that does not parse
// or fit, one with none of a struct's fields unless all are optional, a number that is absent or null unless it is optional,
// a field that is spelled differently or still encrypted, and a tombstone unless T can be nil or has no fields.
// A T that cannot read the fields that it writes makes Run fail.
//
// The relay's envelopes and JSON formats are removed first, unless T describes the wrapper itself: a struct with
// its fields, or a map, interface or json.RawMessage that the whole value fits. Binary Avro is a permanent failure.
func On[T any](eventType string, handle func(ctx context.Context, tx *sql.Tx, e Event, body T) error) Registration {
	return Registration{types: []string{eventType}, err: checkType[T](), handle: func(ctx context.Context, tx *sql.Tx, e Event) error {
		body, err := Decode[T](e)
		if err != nil {
			return err
		}
		return handle(ctx, tx, e, body)
	}}
}

// Handle is On for a type that declares its event, so that the name is not repeated.
func Handle[T outbox.Typed](handle func(ctx context.Context, tx *sql.Tx, e Event, body T) error) Registration {
	name, err := nameOf(reflect.TypeFor[T]())
	r := On(name, handle)
	r.err = cmp.Or(err, r.err)
	return r
}

// Ignore registers event types that this consumer does not need. Their events are recorded as applied, without a warning.
func Ignore(eventTypes ...string) Registration {
	types := slices.Compact(slices.Sorted(slices.Values(eventTypes)))
	return Registration{types: types, handle: func(context.Context, *sql.Tx, Event) error { return nil }}
}

// nameOf asks the zero value of a type for the name of its event.
func nameOf(t reflect.Type) (name string, err error) {
	zero := reflect.New(t).Elem()
	if t.Kind() == reflect.Pointer {
		zero = reflect.New(t.Elem())
	}
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("OutboxEvent panicked on the zero value of %s: %v; check for nil in it, or name the type with consumer.On", t, cause)
		} else if name == "" {
			err = fmt.Errorf("OutboxEvent returns no Type for the zero value of %s; return a constant, or name the type with consumer.On", t)
		}
	}()
	if typed, ok := zero.Interface().(outbox.Typed); ok {
		name = typed.OutboxEvent().Type
	}
	return name, nil
}

func checkType[T any]() error {
	if fault := decode.Fault[T](); fault != "" {
		return &failure.SetupError{Reason: fault}
	}
	return nil
}

// Decode reads an event's payload as On does, for other handlers. Its error is permanent, or stops the consumer if On would refuse T.
func Decode[T any](e Event) (body T, err error) {
	if err = checkType[T](); err != nil {
		return body, err
	}
	if body, err = decode.Payload[T](e.record(), e.payloadColumns); err != nil {
		return body, classify(ClassUndecodable, failure.Public(fmt.Errorf("decode %s: %w", e.Type, err)))
	}
	return body, nil
}

// Unknown says what happens to an event whose type has no handler. A record with no type at all is always a permanent
// failure, unless the type "" is registered.
type Unknown int

// The policies for unknown types.
const (
	// RefuseUnknown makes the event a permanent failure, so it is dead-lettered at once.
	RefuseUnknown Unknown = iota
	// SkipUnknown records the event as applied, so a handler that is deployed later never sees it. Each type is logged once
	// as a warning, and Hooks.Skipped counts the events. It suits another team's topic, whose types you cannot list.
	SkipUnknown
	// RetryUnknown makes it an ordinary failure. In a rolling deploy, the event then waits for a replica that has the
	// handler, for as long as Options.Retry and RetryTopics last. List the types to leave out with Ignore.
	RetryUnknown
)

// Types is TypesOr with RetryUnknown.
func Types(registrations ...Registration) Handler { return TypesOr(RetryUnknown, registrations...) }

// TypesOr returns a handler that calls the registration for each event's type, and applies a policy to other types.
// A wrong registration, such as a second one for a type, makes Run fail.
func TypesOr(unknown Unknown, registrations ...Registration) Handler {
	byType := make(map[string]Handler, len(registrations))
	for _, r := range registrations {
		if r.err != nil {
			return refuser{r.err.Error()}.handle
		}
		for _, name := range r.types {
			if _, found := byType[name]; found {
				return refuser{fmt.Sprintf("event type %q is registered twice", name)}.handle
			}
			byType[name] = r.handle
		}
	}
	return func(ctx context.Context, tx *sql.Tx, e Event) error {
		handle, found := byType[e.Type]
		if !found {
			// A handler may be registered for the header as it is written, or for "" if there is no such header.
			handle, found = byType[e.record().First("event_type", "ce_type")]
		}
		switch {
		case found:
			return handle(ctx, tx, e)
		case e.Type == "":
			return classify(ClassUndecodable, failure.Public(errors.New("the record has no event type\n"+
				`name its header in Options.TypeHeaders, or register a handler for the type ""`)))
		case unknown == SkipUnknown:
			markSkipped(ctx, e)
			return nil
		}
		err := failure.Public(fmt.Errorf("%w for event type %q; deploy one, or list the type in consumer.Ignore", errNoHandler, e.Type))
		if unknown == RetryUnknown {
			return err
		}
		return Permanent(err)
	}
}

// refuser is the handler for wrong registrations.
type refuser struct{ reason string }

func (r refuser) handle(context.Context, *sql.Tx, Event) error {
	return &failure.SetupError{Reason: r.reason}
}

// checkHandler finds wrong registrations before any event is read. A function carries no data, so it is known by its code.
// If the user has wrapped it, the first event stops the consumer instead.
func checkHandler(h Handler) error {
	if h == nil || reflect.ValueOf(h).Pointer() != reflect.ValueOf(refuser{}.handle).Pointer() {
		return nil
	}
	return h(context.Background(), nil, Event{})
}
