package mapping

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/jsonpath"
	"github.com/postrider/postrider/relay/internal/event"
)

// Fill sets e's ID (with the prefix), AggregateType, AggregateID, Type, Topic, Key, Payload, Headers and Malformed.
// values[i] is the text or bytes of column Inputs[i], and nil for NULL. The payload shares memory with values.
// A field that cannot be read makes the event malformed; the other fields are still set.
func (m *Mapping) Fill(e *event.Event, values [][]byte) {
	r := row{m: m, values: values}
	id, prefix := r.field(EventID), m.Table.EventIDPrefix
	if len(id) == 0 {
		if prefix = ""; !m.sources[EventID].plain() {
			r.fail(EventID, errors.New("is missing or empty"))
		}
	}
	aggregateType, aggregateID, eventType, topic, key := r.field(AggregateType), r.field(AggregateID), r.field(EventType), r.field(Topic), r.key()
	// One allocation holds all the strings.
	all := prefix + string(id) + string(aggregateType) + string(aggregateID) + string(eventType) + string(topic) + string(key)
	next := func(n int) (s string) {
		s, all = all[:n], all[n:]
		return s
	}
	e.ID, e.AggregateType, e.AggregateID = next(len(prefix)+len(id)), next(len(aggregateType)), next(len(aggregateID))
	e.Type, e.Topic, e.Key = next(len(eventType)), next(len(topic)), nil
	if key != nil {
		e.Key = new(all)
	}
	e.Payload = r.payload()
	if r.err != nil && e.Payload == nil {
		// An event from the log may have no other copy.
		if inputs := m.InputsOf(Payload); len(inputs) > 0 {
			e.Payload = values[inputs[0]]
		}
	}
	headers, err := r.headers()
	if contentType := r.field(ContentType); len(contentType) > 0 {
		headers = slices.DeleteFunc(headers, func(h event.Header) bool { return strings.EqualFold(h.Name, "content-type") })
		headers = append(headers, event.Header{Name: "content-type", Value: bytes.Clone(contentType)})
	}
	e.Headers, e.Malformed = r.withExtras(headers), cmp.Or(r.err, err)
}

// Key returns the key that Fill would set. It reads only the values at InputsOf(MessageKey, AggregateID).
func (m *Mapping) Key(values [][]byte) *string {
	r := row{m: m, values: values}
	if key := r.key(); key != nil {
		return new(string(key))
	}
	return nil
}

// EventID returns the id that Fill would set. It reads only the values at InputsOf(EventID).
func (m *Mapping) EventID(values [][]byte) string {
	r := row{m: m, values: values}
	if id := r.field(EventID); len(id) > 0 {
		return m.Table.EventIDPrefix + string(id)
	}
	return ""
}

// row evaluates sources on one row's values.
type row struct {
	m      *Mapping
	values [][]byte
	err    error // the first failure

	// The column last validated as JSON. Several fields usually come from the same one.
	document      jsonpath.Value
	documentInput int
}

func (r *row) fail(f Field, err error) {
	if err != nil && r.err == nil {
		r.err = fmt.Errorf("%s: %w", f, err)
	}
}

func (r *row) field(f Field) []byte {
	if r.m.sources[f] == nil {
		return nil
	}
	value, err := r.eval(r.m.sources[f], false)
	r.fail(f, err)
	return value
}

func (r *row) key() []byte {
	if key := r.field(MessageKey); key != nil {
		return key
	}
	return r.field(AggregateID)
}

// headers turns a JSON null in computed headers into a null value, as CAP does: its consumers would take the
// text "null" for the name of a callback topic.
func (r *row) headers() ([]event.Header, error) {
	text := r.field(Headers)
	headers, err := event.DecodeHeaders(text)
	var members map[string]json.RawMessage
	for i, h := range headers {
		if string(h.Value) == "null" && !r.m.sources[Headers].plain() {
			if members == nil {
				_ = json.Unmarshal(bytes.TrimSpace(text), &members) // it has been decoded before
			}
			headers[i].Value = jsonpath.Value(members[h.Name]).Text()
		}
	}
	return headers, err
}

// payload keeps a JSON member as written. A missing member is an error, because a mistyped path must not
// publish tombstones.
func (r *row) payload() []byte {
	s := r.m.sources[Payload]
	value, err := r.eval(s, true)
	r.fail(Payload, err)
	if value != nil || s.plain() {
		return value
	}
	null := false
	s.eachColumn(func(c *source) {
		if c.input >= 0 {
			member, _ := r.find(c)
			null = null || r.values[c.input] == nil || member != nil
		}
	})
	if !null {
		r.fail(Payload, errors.New("the JSON path matches nothing"))
	}
	return nil
}

func (r *row) find(s *source) (jsonpath.Value, error) {
	if len(r.values[s.input]) == 0 {
		return nil, nil
	}
	if r.document == nil || r.documentInput != s.input {
		document, err := jsonpath.Read(r.values[s.input])
		if err != nil {
			return nil, fmt.Errorf("column %s is %w", r.m.Inputs[s.input], err)
		}
		r.document, r.documentInput = document, s.input
	}
	return r.document.Find(s.path), nil
}

// joinEscaper keeps different lists of values different once they are joined.
var joinEscaper = strings.NewReplacer(`\`, `\\`, ":", `\:`)

// eval returns nil for NULL or a missing value. With quoted, a JSON string keeps its quotes and escapes.
func (r *row) eval(s *source, quoted bool) ([]byte, error) {
	switch s.op {
	case opConstant:
		return []byte(s.text), nil
	case opColumn:
		if s.input < 0 {
			return nil, nil
		}
		if s.path == nil {
			return r.values[s.input], nil
		}
		member, err := r.find(s)
		if quoted && string(member) != "null" {
			return member, err
		}
		return member.Text(), err
	case opCoalesce:
		for _, arg := range s.args {
			if value, err := r.eval(arg, quoted); len(value) > 0 || err != nil {
				return value, err
			}
		}
		return nil, nil
	case opJoin:
		parts := make([]string, len(s.args))
		for i, arg := range s.args {
			value, err := r.eval(arg, false)
			if value == nil {
				return nil, err
			}
			parts[i] = joinEscaper.Replace(string(value))
		}
		return []byte(strings.Join(parts, ":")), nil
	}
	value, err := r.eval(s.args[0], false)
	switch {
	case s.op == opJSONObject && err == nil:
		values, err := r.eval(s.args[1], false)
		if err != nil {
			return nil, err
		}
		return jsonObject(value, values)
	case s.op == opPending:
		value = pendingValue(s.text, value)
	case value == nil:
	case s.op == opMicros:
		value = micros(value)
	case s.op == opLastSegment:
		value, _, _ = bytes.Cut(value, []byte("?"))
		value = bytes.TrimRight(value, "/")
		value = value[bytes.LastIndexAny(value, "/:")+1:]
	case s.op == opBase64:
		if value, err = base64.RawStdEncoding.AppendDecode([]byte{}, bytes.TrimRight(value, "=\r\n")); err != nil {
			return nil, err
		}
	}
	return value, err
}
