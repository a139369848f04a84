package connect

import (
	"encoding/base64"
	"strconv"
)

// Plain writes the value as StringConverter does, except that bytes stay as they are. Null is nil.
func (d Datum) Plain() []byte {
	if raw, ok := d.Value.([]byte); ok {
		return raw
	}
	return d.Header()
}

// Header writes the value as Connect's default header converter does. Null is nil.
func (d Datum) Header() []byte {
	if d.Value == nil {
		return nil
	}
	return appendText([]byte{}, d.Schema, d.Value)
}

func appendText(b []byte, s *Schema, value any) []byte {
	switch v := value.(type) {
	case string:
		return append(b, v...)
	case bool:
		return strconv.AppendBool(b, v)
	case int64:
		return strconv.AppendInt(b, v, 10)
	case float32:
		return appendFloat(b, float64(v), 32)
	case float64:
		return appendFloat(b, v, 64)
	case []byte:
		return base64.StdEncoding.AppendEncode(b, v)
	case decimal:
		return v.append(b)
	case instant:
		return v.append(b)
	case []any:
		if s.Type == Struct {
			return appendStructText(b, s, v)
		}
		b = append(b, '[')
		for i, item := range v {
			if i > 0 {
				b = append(b, ", "...)
			}
			b = appendText(b, s.Items, item)
		}
		return append(b, ']')
	}
	return append(b, "null"...)
}

// appendStructText follows Struct.toString, which omits null fields.
func appendStructText(b []byte, s *Schema, values []any) []byte {
	b, separator := append(b, "Struct{"...), ""
	for i, v := range values {
		if v != nil {
			b, separator = appendText(append(b, separator+s.Fields[i].Name+"="...), s.Fields[i].Schema, v), ","
		}
	}
	return append(b, '}')
}
