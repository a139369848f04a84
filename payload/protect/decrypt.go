package protect

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/postrider/postrider/internal/base/jsonpath"
	"github.com/postrider/postrider/internal/decode/wrapper"
)

var (
	// encodedMarkers are the marker's name in hex, and in base64 at each of the three alignments.
	encodedMarkers = []string{"24656e63727970746564", "JGVuY3J5cHRlZ", "RlbmNyeXB0ZW", "kZW5jcnlwdGVk"}
	// ciphertextField matches the marker before a version byte, a key id and 16 more bytes, however it is quoted.
	ciphertextField = regexp.MustCompile(`(?s)\$encrypted.{1,16}A[Q-Za-f][A-Za-z0-9+/]{26}`)
	// stringField matches the text of an encrypted field that was written where a schema requires a string.
	stringField = regexp.MustCompile(`^\{"\$encrypted":"([^"\\]*)"\}$`)
)

// Decrypt returns the payload with every encrypted field restored; use it as consumer.Options.Decrypt.
// It needs no rules, and returns a payload without encrypted fields unchanged. It fails if a field was
// altered, belongs to another event or needs a key that is not in the set.
//
// The payload may be a record's value in any of the relay's envelopes and JSON formats, which the result keeps.
// Binary Avro with encrypted fields is an error: convert it to JSON first. Its encrypted fields are then strings,
// and a string that fails to decrypt is left as it is, unless the JSON follows a schema registry's 5-byte frame.
func (k *EncryptionKeys) Decrypt(eventID string, payload []byte) ([]byte, error) {
	if !bytes.Contains(payload, []byte("$encrypted")) && !hasEncodedMarker(payload) {
		return payload, nil
	}
	frame, value := wrapper.CutFrame(payload)
	plain, err := decryption{keys: k, eventID: eventID, framed: frame != nil}.record(value)
	if err != nil {
		return nil, fmt.Errorf("decrypt: %w", err)
	}
	return slices.Concat(frame, plain), nil
}

func hasEncodedMarker(value []byte) bool {
	return slices.ContainsFunc(encodedMarkers, func(m string) bool { return bytes.Contains(value, []byte(m)) })
}

// decryption restores the fields of one event.
type decryption struct {
	keys        *EncryptionKeys
	eventID     string
	framed      bool // a string that looks like an encrypted field must be one
	objectsOnly bool // strings are never encrypted fields
	depth       int  // the number of wrappers around the current value
}

func (d decryption) record(value []byte) ([]byte, error) {
	marked := bytes.Contains(value, []byte(marker))
	if err := jsonpath.CheckLimits(value); err != nil && marked {
		return nil, err
	}
	if root, err := jsonpath.Read(value); err == nil {
		return d.value(value, root[0] == '"' && !d.framed)
	}
	if document, _ := wrapper.Document(value); document != nil && !d.framed {
		return d.value(value, true)
	}
	converted := d.framed || bytes.HasPrefix(value, []byte("Struct{"))
	switch {
	case converted && (marked || ciphertextField.Match(value) || hasEncodedMarker(value)):
		return nil, errors.New("the value has encrypted fields but is not valid JSON\n" +
			"convert Avro to JSON before decrypting it, or use a JSON record.value.format")
	case marked:
		return nil, errors.New("payload is not valid JSON")
	}
	return value, nil
}

// value decrypts valid JSON, or the document that an encoded value holds.
func (d decryption) value(value []byte, encoded bool) ([]byte, error) {
	if !encoded {
		return d.wrapped(value)
	}
	document, encode := wrapper.Document(value)
	if document == nil {
		return value, nil
	}
	d.framed = false // The schema says nothing about the inside of a string.
	plain, err := d.wrapped(document)
	if err != nil || bytes.Equal(plain, document) {
		return value, err
	}
	return encode(plain), nil
}

// wrapped decrypts valid JSON, including the payload that it may hold in a string.
func (d decryption) wrapped(value []byte) ([]byte, error) {
	payload, certain := wrappedPayload(value)
	if d.depth++; payload == nil || d.depth > wrapper.MaxLayers {
		return d.fields(value)
	}
	encoded := payload[0] == '"'
	plain, err := d.value(payload, encoded)
	switch maybeOwn := encoded && !certain; {
	case maybeOwn && err != nil && !ciphertextField.Match(wrapper.Plain(payload)):
		return d.fields(value) // It is an application's text that only mentions the marker.
	case err != nil:
		return nil, err
	case maybeOwn && stringField.Match(payload.Text()):
		return d.fields(value) // It is one encrypted field, which must not be quoted again.
	}
	return d.fieldsAround(value, payload, plain)
}

// wrappedPayload returns the member of a wrapper that holds the payload, or nil. Unless the result is certain, the
// value may be an application's own payload.
func wrappedPayload(value []byte) (payload jsonpath.Value, certain bool) {
	if kind, members := wrapper.Open(value); kind != wrapper.None && kind != wrapper.Envelope {
		return members["payload"], kind != wrapper.Fields
	}
	if !bytes.Contains(value, []byte(`"specversion"`)) {
		return nil, false
	}
	event, _ := jsonpath.Read(value)
	if event.Member("specversion") == nil {
		return nil, false
	}
	if data := event.Member("data_base64"); data != nil {
		return data, true
	}
	return event.Member("data"), false
}

func (d decryption) fields(value []byte) ([]byte, error) { return d.fieldsAround(value, nil, nil) }

// fieldsAround restores the encrypted fields of valid JSON. If part is a slice of it, plain takes its place.
func (d decryption) fieldsAround(in, part, plain []byte) ([]byte, error) {
	out := make([]byte, 0, len(in))
	for {
		i := bytes.IndexAny(in, `{["`)
		if i < 0 {
			return append(out, in...), nil
		}
		out, in = append(out, in[:i]...), in[i:]
		if part != nil && &in[0] == &part[0] {
			out, in = append(out, plain...), in[len(part):]
			continue
		}
		token, rest, err := d.token(in)
		if err != nil {
			return nil, err
		}
		out, in = append(out, token...), rest
	}
}

// token splits off the encrypted field, string or opening bracket at the start of text, and returns its plaintext.
func (d decryption) token(text []byte) (plain, rest []byte, err error) {
	if encoded, rest, ok := cutEncrypted(text); ok {
		plain, err = d.keys.decryptValue(d.eventID, encoded)
		return plain, rest, err
	}
	if text[0] != '"' {
		return text[:1], text[1:], nil
	}
	n := jsonpath.End(text)
	text, rest = text[:n], text[n:]
	isName := bytes.HasPrefix(skipSpace(rest), []byte(":"))
	if d.objectsOnly || isName || !bytes.Contains(text, []byte("$encrypted")) {
		return text, rest, nil
	}
	if match := stringField.FindSubmatch(jsonpath.Value(text).Text()); match != nil {
		if plain, err = d.keys.decryptValue(d.eventID, match[1]); err == nil || d.framed {
			return plain, rest, err
		}
	}
	return text, rest, nil
}
