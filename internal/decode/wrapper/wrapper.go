// Package wrapper recognizes what the relay's record settings put around a JSON payload: envelopes, Kafka Connect's
// formats and a schema registry's frame. Records do not name their format, so it goes by shape.
package wrapper

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"

	"github.com/postrider/postrider/internal/base/jsonpath"
)

// MaxLayers bounds how many wrappers are opened. The relay adds at most three.
const MaxLayers = 6

// Kind is the shape of an object that holds a payload in its member "payload".
type Kind int

// The kinds of wrapper.
const (
	None      Kind = iota
	Envelope       // record.envelope: json
	Eventuate      // record.envelope: eventuate
	Schema         // format json-with-schema
	Fields         // record.value.fields; an application's own payload can have this shape too
)

// Open returns the kind of a value and, unless that is None, its members.
func Open(value []byte) (Kind, map[string]jsonpath.Value) {
	if !bytes.Contains(value, []byte(`"payload"`)) {
		return None, nil
	}
	object, _ := jsonpath.Read(value)
	m := map[string]jsonpath.Value{}
	fields := true // The relay writes the payload first, and no column becomes an object.
	for name, member := range object.Children() {
		fields = fields && (string(name) == "payload" || len(m) > 0 && member[0] != '{')
		m[string(name)] = member
	}
	switch {
	case m["payload"] == nil:
	case fields && len(m) > 1:
		return Fields, m
	case m["eventId"] != nil && m["eventType"] != nil && m["aggregateId"] != nil &&
		(len(m) == 4 || len(m) == 5 && m["occurredAt"] != nil):
		return Envelope, m
	case len(m) == 2 && m["headers"].Member("ID") != nil:
		return Eventuate, m
	case len(m) == 2 && (m["schema"].Member("type") != nil || string(m["schema"]) == "null"):
		return Schema, m
	}
	return None, nil
}

// CutFrame splits off the zero byte and schema id of Confluent's wire format. The frame is nil if there is none.
func CutFrame(value []byte) (frame, rest []byte) {
	const size = 5
	if len(value) < size || value[0] != 0 {
		return nil, value
	}
	return value[:size], value[size:]
}

// encodings are the ways in which a text or binary column becomes text.
var encodings = [...]struct {
	decode func(dst, src []byte) ([]byte, error)
	encode func(dst, src []byte) []byte
}{
	{func(_, src []byte) ([]byte, error) { return src, nil }, func(_, src []byte) []byte { return src }},
	{hex.AppendDecode, hex.AppendEncode},
	{base64.StdEncoding.AppendDecode, base64.StdEncoding.AppendEncode},
	{base64.URLEncoding.AppendDecode, base64.URLEncoding.AppendEncode},
}

// Document returns the JSON object or array that a value holds as text, hex or base64, quoted or not, and a function
// that encodes another document in the same way. Both are nil if there is none. Scalars are not recognized, because
// hex digits and Avro can read as a number.
func Document(value []byte) (document []byte, encode func([]byte) []byte) {
	quoted := bytes.HasPrefix(value, []byte(`"`)) && json.Valid(value)
	if quoted {
		value = jsonpath.Value(bytes.TrimSpace(value)).Text()
	}
	for _, encoding := range encodings {
		document, err := encoding.decode(nil, value)
		if err != nil {
			continue
		}
		if v, err := jsonpath.Read(document); err != nil || v[0] != '{' && v[0] != '[' {
			continue
		}
		return document, func(b []byte) []byte {
			if b = encoding.encode(nil, b); quoted {
				b, _ = json.Marshal(string(b)) // A string always encodes.
			}
			return b
		}
	}
	return nil, nil
}

// Plain removes the frame and text encoding of a JSON object or array, and returns any other value as it is.
func Plain(value []byte) []byte {
	if len(value) == 0 || value[0] == '{' {
		return value
	}
	_, rest := CutFrame(value)
	if document, _ := Document(rest); document != nil {
		return document
	}
	return value
}
