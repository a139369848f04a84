package avrojson

import (
	"encoding/binary"
	"strconv"

	"github.com/postrider/postrider/internal/base/jsonpath"
	"github.com/postrider/postrider/relay/internal/text/jsontext"
)

// fit says how well a type holds a value. A union takes the first of its branches with the lowest fit.
type fit int

const (
	exact     fit = iota
	respelled     // The value is kept in another form, such as a timestamp for text or a float for 0.1.
	rounded       // The type has less precision than a fraction or a time.
	coarse        // A double loses digits of the whole part, or becomes zero. This is a last resort.
	coarser       // A float does so.
	unfit
)

func fitIf(ok bool, f fit) fit {
	if ok {
		return f
	}
	return unfit
}

// appendScalar appends a value of a type that contains no other. What it appends for an unfit value is meaningless.
func (e *encoder) appendScalar(b []byte, n *node, v jsonpath.Value) ([]byte, fit) {
	if e.inDefault && n.logical != "" && !n.isUUIDString() { // The specification spells a default as the underlying type.
		n = &node{kind: n.kind, size: n.size}
	}
	switch {
	case n.kind == "null":
		return b, fitIf(v[0] == 'n', exact)
	case n.kind == "boolean" && v[0] == 't':
		return append(b, 1), exact
	case n.kind == "boolean":
		return append(b, 0), fitIf(v[0] == 'f', exact)
	case v[0] == '[' && n.isBinary():
		raw, ok := byteArray(v)
		e.document.steps += len(raw)
		return appendBinary(b, n, raw, fitIf(ok, respelled))
	case isContainer(v):
		text := jsontext.Encrypted(v)
		return appendBytes(b, text), fitIf(text != nil && n.kind == "string" && n.logical == "", respelled)
	case n.isDecimal():
		return appendDecimal(b, n, v)
	case (n.kind == "float" || n.kind == "double") && e.inDefault: // A default may be text, such as "NaN".
		f, err := strconv.ParseFloat(string(v.Text()), 64)
		return appendFloat(b, f, n.bits()), fitIf(err == nil, exact)
	case v[0] == '"':
		return e.appendText(b, n, v.Text())
	case n.kind == "float" || n.kind == "double":
		f, result := floatFit(string(v), n.bits())
		return appendFloat(b, f, n.bits()), result
	case n.kind == "int" || n.kind == "long":
		return appendInteger(b, n, string(v))
	}
	return b, unfit
}

func (e *encoder) appendText(b []byte, n *node, text []byte) ([]byte, fit) {
	switch {
	case n.logical == "uuid":
		return e.appendUUID(b, n, text)
	case n.logical != "":
		return appendTime(b, n, string(text))
	case n.kind == "string":
		return appendBytes(b, text), exact
	case n.kind == "enum":
		i, ok := n.index[string(text)]
		return binary.AppendVarint(b, int64(i)), fitIf(ok, respelled)
	case !n.isBinary():
		return b, unfit
	case e.inDefault:
		raw, ok := latin1(text)
		return appendBinary(b, n, raw, fitIf(ok, respelled))
	}
	if raw, ok := latin1(text); ok && len(raw) < len(text) && !e.inTrial && e.AsUTF8 == "" {
		e.AsUTF8 = place(e.path)
	}
	return appendBinary(b, n, text, respelled)
}

func (n *node) isBinary() bool { return (n.kind == "bytes" || n.kind == "fixed") && n.logical == "" }

// latin1 reads the spelling that Avro's JSON encoding has for bytes, in which each character stands for one.
func latin1(text []byte) (raw []byte, ok bool) {
	for _, r := range string(text) {
		if r > 0xff {
			return nil, false
		}
		raw = append(raw, byte(r))
	}
	return raw, true
}

// byteArray reads an array of numbers from 0 to 255.
func byteArray(v jsonpath.Value) (raw []byte, ok bool) {
	for _, item := range v.Children() {
		b, err := strconv.ParseUint(string(item), 10, 8)
		if err != nil {
			return nil, false
		}
		raw = append(raw, byte(b))
	}
	return raw, true
}

// appendBinary appends the contents of bytes or a fixed.
func appendBinary(b []byte, n *node, raw []byte, result fit) ([]byte, fit) {
	if n.kind == "fixed" {
		return append(b, raw...), fitIf(len(raw) == n.size, result)
	}
	return appendBytes(b, raw), result
}

func appendBytes(b, raw []byte) []byte {
	return append(binary.AppendVarint(b, int64(len(raw))), raw...)
}
