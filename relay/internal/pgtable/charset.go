package pgtable

import (
	"fmt"
	"slices"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// Charset converts text for a database that can store bytes that are no character. The server would fail the whole
// query or stream at such a byte, so it is told not to convert. A value that holds one is passed on as it is stored.
// A nil Charset leaves conversion to the server.
type Charset struct {
	runes []rune // of the upper half, with utf8.RuneError for the holes; nil for SQL_ASCII
}

// Unconverted is the client_encoding for use with a Charset.
const Unconverted = "SQL_ASCII"

// charmaps holds the single-byte encodings that have holes.
var charmaps = map[string]*charmap.Charmap{
	"WIN874": charmap.Windows874, "WIN1250": charmap.Windows1250, "WIN1251": charmap.Windows1251, "WIN1252": charmap.Windows1252,
	"WIN1253": charmap.Windows1253, "WIN1254": charmap.Windows1254, "WIN1255": charmap.Windows1255, "WIN1257": charmap.Windows1257,
	"WIN1258": charmap.Windows1258, "LATIN3": charmap.ISO8859_3, "ISO_8859_6": charmap.ISO8859_6, "ISO_8859_7": charmap.ISO8859_7,
	"ISO_8859_8": charmap.ISO8859_8,
}

// CharsetOf takes a server_encoding.
func CharsetOf(encoding string) *Charset {
	if encoding == Unconverted {
		return &Charset{}
	}
	m := charmaps[encoding]
	if m == nil {
		return nil
	}
	c := new(Charset)
	for b := utf8.RuneSelf; b <= 0xff; b++ {
		r := m.DecodeByte(byte(b))
		switch {
		case encoding[0] != 'W' && b < 0xa0: // the ISO encodings have control characters here
			r = rune(b)
		case encoding == "WIN1255" && b == 0xca: // assigned after PostgreSQL's table was made
			r = utf8.RuneError
		}
		c.runes = append(c.runes, r)
	}
	return c
}

// Decode returns stored text as UTF-8. It may return text itself.
func (c *Charset) Decode(text []byte) []byte {
	if c == nil || c.runes == nil || !slices.ContainsFunc(text, func(b byte) bool { return b >= utf8.RuneSelf }) {
		return text
	}
	out := make([]byte, 0, len(text)+len(text)/4)
	for _, b := range text {
		if b < utf8.RuneSelf {
			out = append(out, b)
		} else if r := c.runes[b-utf8.RuneSelf]; r != utf8.RuneError {
			out = utf8.AppendRune(out, r)
		} else {
			return text
		}
	}
	return out
}

// Encode is the reverse of Decode. What the encoding lacks keeps its bytes.
func (c *Charset) Encode(text string) string {
	if c == nil || c.runes == nil {
		return text
	}
	out := make([]byte, 0, len(text))
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		if size > 1 && r != utf8.RuneError && slices.Contains(c.runes, r) {
			out = append(out, byte(utf8.RuneSelf+slices.Index(c.runes, r)))
		} else {
			out = append(out, text[:size]...)
		}
		text = text[size:]
	}
	return string(out)
}

// Bytes is Decode in SQL: it turns a text expression into bytea.
func (c *Charset) Bytes(text string) string {
	converted, stored := "convert_to("+text+", 'UTF8')", "convert_to("+text+", '"+Unconverted+"')"
	if c == nil {
		return converted
	} else if c.runes == nil {
		return stored
	}
	holes := ""
	for i, r := range c.runes {
		if r == utf8.RuneError {
			holes += fmt.Sprintf(`\x%x`, utf8.RuneSelf+i)
		}
	}
	return fmt.Sprintf("CASE WHEN %s ~ '[%s]' THEN %s ELSE %s END", text, holes, stored, converted)
}
