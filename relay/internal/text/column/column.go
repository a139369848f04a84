// Package column carries the columns that record settings name among an event's headers, so that they stay with the
// event when it is parked or replayed. Parked rows store this form, so it is permanent.
package column

import (
	"bytes"
	"encoding/hex"
	"strings"
	"unicode/utf8"
)

const (
	prefix = "postrider_column_"
	null   = `\N`
	binary = `\x`
)

// Header returns the name of the header for a column, which may be marked as optional.
func Header(name string) string { return prefix + strings.TrimSuffix(name, "?") }

// IsHeader reports whether a header carries a column.
func IsHeader(name string) bool { return strings.HasPrefix(name, prefix) }

// Encode copies a value into text that any database can store. Nil is NULL.
func Encode(value []byte) []byte {
	switch {
	case value == nil:
		return []byte(null)
	case bytes.HasPrefix(value, []byte(`\`)) || !utf8.Valid(value):
		return hex.AppendEncode([]byte(binary), value)
	}
	return bytes.Clone(value)
}

// Decode is the inverse of Encode.
func Decode(text []byte) []byte {
	if string(text) == null {
		return nil
	}
	if digits, ok := bytes.CutPrefix(text, []byte(binary)); ok {
		if value, err := hex.AppendDecode([]byte{}, digits); err == nil {
			return value
		}
	}
	if text == nil {
		return []byte{}
	}
	return text
}
