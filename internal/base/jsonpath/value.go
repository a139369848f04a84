package jsonpath

import (
	"bytes"
	"encoding/json"
	"errors"
	"unicode/utf8"
)

// ErrInvalid reports a document that encoding/json rejects. It never quotes the document.
var ErrInvalid = errors.New("not valid JSON, or nested more than 10,000 levels deep")

// Value is valid JSON without surrounding whitespace, as returned by Read and Find. Nil is a missing value.
type Value []byte

// Read validates a document. The result shares its memory.
func Read(document []byte) (Value, error) {
	document = bytes.TrimPrefix(document, []byte("\ufeff"))
	if !json.Valid(document) {
		return nil, ErrInvalid
	}
	return bytes.TrimSpace(document), nil
}

// Find returns the value at path, or nil. Of duplicate members the last wins, as in PostgreSQL and MySQL.
func (v Value) Find(path Path) Value {
	for _, step := range path {
		v = v.child(step)
	}
	return v
}

// Text returns the contents of a string, nil for null or a missing value, and any other value as written.
func (v Value) Text() []byte {
	switch {
	case len(v) == 0 || v[0] == 'n':
		return nil
	case v[0] != '"':
		return v
	case bytes.IndexByte(v, '\\') < 0 && utf8.Valid(v):
		return v[1 : len(v)-1]
	}
	var s string
	_ = json.Unmarshal(v, &s) // v is a valid string
	return []byte(s)
}

func (v Value) child(step Step) (found Value) {
	if len(v) == 0 || step.IsIndex && v[0] != '[' || !step.IsIndex && v[0] != '{' {
		return nil
	}
	rest := SkipSeparators(v[1:])
	for i := 0; len(rest) > 1; i++ {
		var item Value
		item, rest = cutValue(rest)
		match := i == step.Index
		if !step.IsIndex {
			match = string(item.Text()) == step.Name
			item, rest = cutValue(rest)
		}
		if match {
			found = item
		}
	}
	return found
}

// SkipSeparators takes the remainder of a valid object or array, and returns it from its next name, value or bracket.
func SkipSeparators(text []byte) []byte {
	for text[0] <= ' ' || text[0] == ',' || text[0] == ':' {
		text = text[1:]
	}
	return text
}

// cutValue splits off the first value of text, which is the remainder of a valid object or array.
func cutValue(text []byte) (Value, []byte) {
	n := End(text)
	return text[:n:n], SkipSeparators(text[n:])
}

// End returns the length of the first value of text, which must start with valid JSON.
func End(text []byte) int {
	for i, depth := 0, 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			i += stringEnd(text[i:]) - 1
		case c == '{' || c == '[':
			depth++
		case depth == 0 && (c <= ' ' || c == ',' || c == ':' || c == '}' || c == ']'):
			return i
		case c == '}' || c == ']':
			depth--
		}
	}
	return len(text)
}

// stringEnd returns the length of the quoted string at the start of text, or of text if it is not closed.
func stringEnd(text []byte) int {
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return len(text)
}
