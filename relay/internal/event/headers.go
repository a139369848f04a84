package event

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/postrider/postrider/internal/base/jsonpath"
)

// maxHeaders bounds the memory of a row's headers: an empty one takes six bytes of text but forty once decoded.
const maxHeaders = 100_000

// DecodeHeaders reads a row's headers: a JSON object, in the order it is written, strings as they are,
// other values as the JSON they were written as, digit by digit. No text and JSON's null are no
// headers. Its errors name the position, counted from 1, and never what stands there. The headers do
// not keep text in memory. More than 100,000 headers are an error.
func DecodeHeaders(text []byte) ([]Header, error) {
	trimmed := bytes.TrimSpace(text)
	if len(trimmed) == 0 || string(trimmed) == "null" {
		return nil, nil
	}
	if headers, plain := plainHeaders(trimmed); plain {
		return headers, nil
	}
	if err := checkHeaders(text); err != nil {
		return nil, &headersError{cmp.Or(parkedReason(trimmed), err), bytes.Clone(text)}
	}
	if trimmed[0] != '{' {
		return nil, &headersError{errors.New("headers: not a JSON object"), bytes.Clone(text)}
	}
	var headers []Header
	for rest := skipSpace(trimmed[1:]); rest[0] != '}'; { // the text is valid JSON
		if len(headers) == maxHeaders {
			return nil, &headersError{fmt.Errorf("headers: more than %d members", maxHeaders), bytes.Clone(text)}
		}
		var name, value []byte
		name, rest = cutValue(rest)
		value, rest = cutValue(rest)
		headers = append(headers, Header{Name: string(name), Value: bytes.Clone(value)})
	}
	return headers, nil
}

// parkedReason returns why an event was parked as malformed, which the parked table keeps in front of its headers.
func parkedReason(text []byte) error {
	rest, ok := bytes.CutPrefix(text, []byte("malformed event: "))
	quoted, err := strconv.QuotedPrefix(string(rest[:min(len(rest), 1000)]))
	if !ok || err != nil {
		return nil
	}
	reason, _ := strconv.Unquote(quoted)
	return errors.New(reason)
}

// cutValue returns the first value of valid JSON text, a string without its quotes and escapes, and what follows
// its separator.
func cutValue(text []byte) (value, rest []byte) {
	n := jsonpath.End(text)
	if value, rest = text[:n], skipSpace(text[n:]); value[0] == '"' {
		value = jsonpath.Value(value).Text()
	}
	if rest[0] != '}' {
		rest = skipSpace(rest[1:])
	}
	return value, rest
}

// headersError keeps the rejected text, because an event read from the log may have no other copy.
type headersError struct {
	error
	text []byte
}

func (e *headersError) HeadersText() []byte { return e.text }

// checkHeaders finds where text stops being JSON.
func checkHeaders(text []byte) error {
	if json.Valid(text) {
		return nil
	}
	err := json.Unmarshal(text, new(json.RawMessage))
	var syntax *json.SyntaxError
	if errors.As(err, &syntax) {
		at := syntax.Offset
		if strings.Contains(err.Error(), "unexpected end") {
			at = int64(len(text)) + 1
		}
		return fmt.Errorf("headers: invalid JSON at %d", at)
	}
	return errors.New("headers: invalid JSON")
}

// plainHeaders reads what nearly every row has: an object of strings without escapes. It answers false
// for anything else, which then takes the long way.
func plainHeaders(text []byte) (headers []Header, plain bool) {
	if text[0] != '{' || text[len(text)-1] != '}' || bytes.IndexByte(text, '\\') >= 0 || !utf8.Valid(text) {
		return nil, false
	}
	rest := skipSpace(text[1:])
	if len(rest) == 1 && rest[0] == '}' {
		return nil, true
	}
	headers = make([]Header, 0, min(1+bytes.Count(text, []byte(",")), 64)) // values can hold commas too
	for len(headers) < maxHeaders {
		name, after, ok := plainString(rest)
		if !ok {
			return nil, false
		}
		after = skipSpace(after)
		if len(after) == 0 || after[0] != ':' {
			return nil, false
		}
		value, after, ok := plainString(skipSpace(after[1:]))
		if !ok {
			return nil, false
		}
		headers = append(headers, Header{Name: string(name), Value: bytes.Clone(value)})
		after = skipSpace(after)
		switch {
		case len(after) == 1 && after[0] == '}':
			return headers, true
		case len(after) > 1 && after[0] == ',':
			rest = skipSpace(after[1:])
		default:
			return nil, false
		}
	}
	return nil, false
}

// plainString reads a quoted string that holds neither escapes nor control characters.
func plainString(text []byte) (inner, after []byte, ok bool) {
	if len(text) == 0 || text[0] != '"' {
		return nil, nil, false
	}
	for i := 1; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			return text[1:i:i], text[i+1:], true
		case c < 0x20:
			return nil, nil, false
		}
	}
	return nil, nil, false
}

func skipSpace(text []byte) []byte {
	for len(text) > 0 && (text[0] == ' ' || text[0] == '\t' || text[0] == '\n' || text[0] == '\r') {
		text = text[1:]
	}
	return text
}
