package schemadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// maxNumber limits the length and the exponent of a number, because the validator computes with exact fractions.
const maxNumber = 400

// maxValues bounds the memory of a decoded document.
const maxValues = 250_000

var (
	errEncoding  = errors.New("not valid UTF-8")
	errDuplicate = errors.New("an object has a duplicate key")
	errValues    = fmt.Errorf("more than %d values", maxValues)
	errNumber    = fmt.Errorf("a number is longer than %d characters or has an exponent beyond %[1]d", maxNumber)
)

// Decode converts JSON, whose syntax must be valid, to the validator's form, and returns its nesting depth. Unlike
// encoding/json it rejects what parsers read differently, and it does not allocate each string. Errors never quote
// the input.
func Decode(valid []byte) (value any, depth int, err error) {
	d := decoder{text: string(valid)}
	value = d.document()
	return value, d.deepest, d.err
}

type decoder struct {
	text                string
	at, deepest, values int
	err                 error
}

func (d *decoder) document() any {
	if !utf8.ValidString(d.text) {
		d.err = errEncoding
		return nil
	}
	return d.value(0)
}

// peek skips whitespace and separators.
func (d *decoder) peek() byte {
	for ; ; d.at++ {
		if c := d.text[d.at]; c > ' ' && c != ',' && c != ':' {
			return c
		}
	}
}

// more reports whether the array or object has another element, and otherwise consumes its end.
func (d *decoder) more(end byte) bool {
	if d.err != nil {
		return false
	}
	if d.peek() == end {
		d.at++
		return false
	}
	return true
}

func (d *decoder) value(depth int) any {
	if d.values++; d.values > maxValues {
		d.err = errValues
	}
	d.deepest = max(d.deepest, depth)
	switch d.peek() {
	case '{':
		object := map[string]any{}
		for d.at++; d.more('}'); {
			name, size := d.string(), len(object)
			if object[name] = d.value(depth + 1); len(object) == size {
				d.err = errDuplicate
			}
		}
		return object
	case '[':
		array := []any{}
		for d.at++; d.more(']'); {
			array = append(array, d.value(depth+1))
		}
		return array
	case '"':
		return d.string()
	case 't':
		d.at += len("true")
		return true
	case 'f':
		d.at += len("false")
		return false
	case 'n':
		d.at += len("null")
		return nil
	}
	return d.number()
}

func (d *decoder) string() string {
	start, end, escaped := d.at, d.at+1, false
	for ; d.text[end] != '"'; end++ {
		if d.text[end] == '\\' {
			end, escaped = end+1, true
		}
	}
	if d.at = end + 1; !escaped {
		return d.text[start+1 : end]
	}
	var s string
	_ = json.Unmarshal([]byte(d.text[start:d.at]), &s) // the syntax is valid
	return s
}

func (d *decoder) number() json.Number {
	start := d.at
	for d.at < len(d.text) && strings.IndexByte("0123456789.+-eE", d.text[d.at]) >= 0 {
		d.at++
	}
	text, exponent := d.text[start:d.at], 0
	if i := strings.IndexAny(text, "eE"); i >= 0 {
		exponent, _ = strconv.Atoi(text[i+1:]) // saturates
	}
	if len(text) > maxNumber || exponent > maxNumber || exponent < -maxNumber {
		d.err = errNumber
	}
	return json.Number(text)
}

// Canonical returns the same text for decoded values if and only if JSON Schema considers them equal.
func Canonical(value any) string { return string(appendCanonical(nil, value)) }

func appendCanonical(b []byte, value any) []byte {
	switch v := value.(type) {
	case map[string]any:
		b = append(b, '{')
		for _, name := range slices.Sorted(maps.Keys(v)) {
			b = append(appendCanonical(strconv.AppendQuote(b, name), v[name]), ',')
		}
		return append(b, '}')
	case []any:
		b = append(b, '[')
		for _, item := range v {
			b = append(appendCanonical(b, item), ',')
		}
		return append(b, ']')
	case string:
		return strconv.AppendQuote(b, v)
	case json.Number:
		n, _ := new(big.Rat).SetString(string(v))
		return append(b, n.RatString()...)
	}
	return fmt.Append(b, value)
}
