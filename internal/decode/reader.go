package decode

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"slices"

	"github.com/postrider/postrider/internal/decode/cloudevents"
	"github.com/postrider/postrider/internal/decode/wrapper"
)

var (
	errBinary = errors.New("the value has a schema id but no JSON object or array; it is probably Avro\n" +
		"decode Event.Payload with a schema registry client, or set the relay's record.value.format to json-schema")
	errAmbiguous = errors.New(`the handler's type has fields both beside and inside the value's member "payload"` + "\n" +
		`give the type a field for "payload", or decode Event.Payload with json.Unmarshal`)
	errColumns = &misfit{reason: `the value has members beside "payload", which may be the relay's columns or the event's own fields` + "\n" +
		"set Options.PayloadColumns to true if the relay has record.value.fields, and otherwise to false"}
)

// Fault returns why a type cannot read what it writes, or "".
func Fault[T any]() string {
	if s := shapeOf(reflect.TypeFor[T]()); s.fault != "" {
		return "a handler cannot read a " + s.name + ": " + s.fault
	}
	return ""
}

// Payload fails where encoding/json would leave fields empty without a word. columns is consumer.Options.PayloadColumns.
func Payload[T any](r Record, columns *bool) (T, error) {
	body, err := checkedPayload[T](r, columns)
	if err != nil {
		return body, errors.New(sanitise(err))
	}
	return body, nil
}

func checkedPayload[T any](r Record, columns *bool) (body T, err error) {
	t, value := reflect.TypeFor[T](), r.Value
	s, hasDataRef := shapeOf(t), r.Header("ce_dataref") != nil
	if s.isStruct && !s.isCustom && r.IsStructured() && !slices.ContainsFunc([]string{"specversion", "data", "data_base64"}, s.reads) {
		event, err := cloudevents.Parse(wrapper.Plain(value))
		if err != nil {
			return body, &misfit{reason: err.Error()}
		}
		value, hasDataRef = event.Data, event.DataRef != ""
	}
	frame, _ := wrapper.CutFrame(value)
	if value != nil {
		body, value, err = decodePayload[T](value, columns)
	}
	if value = bytes.TrimSpace(value); err != nil && (errors.Is(err, errColumns) || !json.Valid(value)) {
		return body, err
	}
	if err != nil || len(value) > 0 && (value[0] != 'n' || s.isCustom) {
		// An encrypted field explains an error better than its JSON type does.
		in := inspection{encrypted: bytes.Contains(value, []byte("$encrypted")), framed: frame != nil, lenient: err != nil}
		if in.encrypted {
			in.taken = map[string]bool{}
		}
		if _, m := in.check(s, value, 0); m != nil {
			return body, m
		}
		// What an UnmarshalJSON method reads shows only in a trial.
		if in.encrypted && err == nil && unmarshalLayer(t, in.spoil(value)).err != nil {
			return body, &misfit{reason: "a field that the handler reads is encrypted; set Options.Decrypt"}
		}
		return body, err
	}
	if hasDataRef {
		return body, &misfit{reason: "the CloudEvent is no tombstone, because its data is at its dataref, which this consumer does not fetch"}
	}
	canBeNil := slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Map, reflect.Slice, reflect.Interface}, t.Kind())
	if !canBeNil && (!s.isStruct || len(s.fields) > 0 || s.requires) {
		return body, &misfit{reason: "the event is a tombstone, which has no payload; to receive those, take a *" + t.String()}
	}
	return body, nil
}

// decodePayload decodes the payload in a record's value, or the wrapper around it if that is what T describes. It also
// returns the JSON that it has chosen.
func decodePayload[T any](value []byte, columns *bool) (body T, chosen []byte, err error) {
	err = unmarshal(value, &body)
	if err == nil && !shapeOf(reflect.TypeFor[T]()).isStruct {
		return body, value, nil // A map, an interface or raw JSON loses nothing, and its handler may expect the wrapper.
	}
	plain := wrapper.Plain(value)
	if frame, _ := wrapper.CutFrame(plain); frame != nil {
		return body, nil, errBinary
	}
	if err == nil {
		plain = value // The type accepts the encoding, if there is one.
	}
	if kind, _ := wrapper.Open(plain); kind == wrapper.None && bytes.Equal(plain, value) {
		return body, value, err
	}
	l := bestLayer(reflect.TypeFor[T](), plain, columns, wrapper.MaxLayers)
	body, _ = l.body.Interface().(T) // This fails only for a nil interface, which is the zero T.
	return body, l.text, l.err
}
