package connect

import (
	"encoding/base64"
	"math"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// JSON writes the value as JsonConverter does without schemas.
func (d Datum) JSON(sizeHint int) []byte {
	return appendJSON(make([]byte, 0, sizeHint+sizeHint/8+8), d.Schema, d.Value)
}

// JSONWithSchema writes {"schema", "payload"}, as JsonConverter does by default.
func (d Datum) JSONWithSchema(sizeHint int) []byte {
	b := append(make([]byte, 0, 2*sizeHint+128), `{"schema":`...)
	if d.Schema == nil {
		b = append(b, "null"...)
	} else {
		b = append(appendSchema(b, d.Schema), '}')
	}
	return append(appendJSON(append(b, `,"payload":`...), d.Schema, d.Value), '}')
}

func appendJSON(b []byte, s *Schema, value any) []byte {
	switch v := value.(type) {
	case nil:
		return append(b, "null"...)
	case string:
		return appendQuoted(b, v, true)
	case []byte:
		return append(base64.StdEncoding.AppendEncode(append(b, '"'), v), '"')
	case decimal:
		return appendJSON(b, s, v.bytes())
	case instant:
		return strconv.AppendInt(b, v.number(), 10)
	case float32:
		return appendJSONFloat(b, float64(v), 32)
	case float64:
		return appendJSONFloat(b, v, 64)
	case []any:
		return appendComposite(b, s, v)
	}
	return appendText(b, s, value)
}

func appendJSONFloat(b []byte, f float64, bits int) []byte {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return append(appendFloat(append(b, '"'), f, bits), '"')
	}
	return appendFloat(b, f, bits)
}

func appendComposite(b []byte, s *Schema, values []any) []byte {
	brackets := "{}"
	if s.Type == Array {
		brackets = "[]"
	}
	b = append(b, brackets[0])
	for i, v := range values {
		if i > 0 {
			b = append(b, ',')
		}
		if s.Type == Array {
			b = appendJSON(b, s.Items, v)
		} else {
			b = appendJSON(append(appendQuoted(b, s.Fields[i].Name, true), ':'), s.Fields[i].Schema, v)
		}
	}
	return append(b, brackets[1])
}

// appendSchema leaves the object open, because a field adds its name.
func appendSchema(b []byte, s *Schema) []byte {
	b = append(append(append(b, `{"type":"`...), s.Type...), '"')
	if s.Type == Array {
		b = append(appendSchema(append(b, `,"items":`...), s.Items), '}')
	}
	if s.Type == Struct {
		b = append(b, `,"fields":[`...)
		for i, f := range s.Fields {
			if i > 0 {
				b = append(b, ',')
			}
			b = append(appendQuoted(append(appendSchema(b, f.Schema), `,"field":`...), f.Name, true), '}')
		}
		b = append(b, ']')
	}
	b = strconv.AppendBool(append(b, `,"optional":`...), s.Optional)
	if s.Name != "" {
		b = appendQuoted(append(b, `,"name":`...), s.Name, true)
	}
	if s.Version != 0 {
		b = strconv.AppendInt(append(b, `,"version":`...), int64(s.Version), 10)
	}
	if s.Parameters != nil {
		b = appendParameters(append(b, `,"parameters":`...), s)
	}
	if s.Default != nil {
		b = appendJSON(append(b, `,"default":`...), s, s.Default)
	}
	return b
}

func appendParameters(b []byte, s *Schema) []byte {
	separator := byte('{')
	for _, p := range s.Parameters {
		b, separator = appendQuoted(append(appendQuoted(append(b, separator), p[0], true), ':'), p[1], true), ','
	}
	return append(b, '}')
}

var shortEscapes = [...]byte{'\b': 'b', '\t': 't', '\n': 'n', '\f': 'f', '\r': 'r', '"': '"', '\\': '\\'}

// appendQuoted escapes as Jackson does. With surrogates, that includes characters beyond the Basic Multilingual Plane.
func appendQuoted(b []byte, text string, surrogates bool) []byte {
	b = append(b, '"')
	done := 0
	for i := 0; i < len(text); {
		c := text[i]
		if c >= ' ' && c < utf8.RuneSelf && c != '"' && c != '\\' {
			i++
			continue
		}
		r, size := utf8.DecodeRuneInString(text[i:])
		b = append(b, text[done:i]...)
		switch {
		case int(c) < len(shortEscapes) && shortEscapes[c] != 0:
			b = append(b, '\\', shortEscapes[c])
		case c < ' ':
			b = appendEscape(b, r)
		case surrogates && size == utf8.UTFMax:
			high, low := utf16.EncodeRune(r)
			b = appendEscape(appendEscape(b, high), low)
		default:
			b = utf8.AppendRune(b, r)
		}
		i += size
		done = i
	}
	return append(append(b, text[done:]...), '"')
}

func appendEscape(b []byte, r rune) []byte {
	const digits = "0123456789ABCDEF"
	return append(b, '\\', 'u', digits[r>>12&15], digits[r>>8&15], digits[r>>4&15], digits[r&15])
}
