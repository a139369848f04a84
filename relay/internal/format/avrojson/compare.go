package avrojson

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/avro"

	"github.com/postrider/postrider/internal/base/jsonpath"
	"github.com/postrider/postrider/relay/internal/text/jsontext"
)

// The library's errors can quote data.
var errUndecodable = errors.New("the data cannot be decoded")

// Decode returns Avro data as maps, slices and scalars, without the names of its types.
func (s *Schema) Decode(data []byte) (any, error) { return s.decode(data) }

func (s *Schema) decode(data []byte, options ...avro.Opt) (decoded any, _ error) {
	if rest, err := s.decoder.Decode(data, &decoded, options...); err != nil || len(rest) > 0 {
		return nil, errUndecodable
	}
	return decoded, nil
}

// Compare decodes Avro data, and says where it differs from a document. It asks the encoder only whether a union
// has a better branch for a number that lost digits of its whole part.
func (s *Schema) Compare(data []byte, d *Document) error {
	decoded, err := s.decode(data, avro.TaggedUnions())
	if err != nil {
		return err
	}
	c := comparer{document: d, types: typeCheck{named: s.namedBy(d.eventType)}}
	m := c.value(s.root, decoded, d.value, nil)
	switch {
	case c.types.wrong() && (m == nil || len(c.otherType.path) == 0):
		return c.otherType
	case m != nil:
		return m
	}
	return nil
}

type comparer struct {
	document  *Document
	inDefault bool
	types     typeCheck
	otherType *Mismatch
	coarse    int // how many numbers had that fit, or a worse one
}

func (c *comparer) value(n *node, got any, want jsonpath.Value, path []string) *Mismatch {
	switch {
	case !c.document.visit(n, want):
		return overLimit
	case n.kind == "union":
		return c.union(n, got, want, path)
	case n.kind == "record" && want[0] == '{':
		members, _ := got.(map[string]any)
		return c.record(n, members, want, path)
	case n.kind == "map" && want[0] == '{', n.kind == "array" && want[0] == '[':
		return c.collection(n, got, want, path)
	case (n.kind == "float" || n.kind == "double") && !c.inDefault:
		if c.sameFloat(n, got, want) {
			return nil
		}
	case n.isUUIDString() && want[0] == '"' && got == string(withHyphens(want.Text())):
		return nil // Releases up to 0.4.0 added no hyphens, which the next case accepts.
	case c.inDefault && sameDefault(got, want), !c.inDefault && sameScalar(n, got, want):
		return nil
	}
	return mismatch(path, "has another value")
}

func (c *comparer) union(n *node, got any, want jsonpath.Value, path []string) *Mismatch {
	tag := "null"
	tagged, _ := got.(map[string]any)
	for name, inner := range tagged {
		tag, got = name, inner
	}
	i := slices.IndexFunc(n.branches, func(b *node) bool { return b.name == tag })
	if i < 0 {
		return mismatch(path, "has the unknown type %s", tag)
	}
	if wrapper, inner := unwrap(n, want); wrapper == i && c.value(n.branches[i], got, inner, path) == nil {
		return nil
	}
	if !c.inDefault {
		if named := c.types.chose(n, n.branches[i]); named != nil && c.otherType == nil {
			c.otherType = mismatch(path, "was published as %s instead of %s", tag, named)
		}
	}
	before := c.coarse
	m := c.value(n.branches[i], got, want, path)
	if _, obvious := obviousChoice(n, want); m == nil && c.coarse > before && !obvious {
		e := encoder{document: c.document, types: c.types, sizeLimit: maxSize}
		if best := e.choosePlain(n, want); best.branch != i && best.fit < coarse {
			return mismatch(path, "has another value")
		}
	}
	return m
}

func (c *comparer) sameFloat(n *node, got any, want jsonpath.Value) bool {
	f, result := floatFit(string(want), n.bits())
	if result >= coarse {
		c.coarse++
	}
	return result != unfit && (got == f || got == float32(f))
}

func (c *comparer) record(n *node, got map[string]any, want jsonpath.Value, path []string) *Mismatch {
	c.types.wrote(n)
	given := make([]bool, len(n.fields))
	for name, member := range want.Children() {
		i, known := n.index[string(name)]
		if !known {
			return mismatch(append(path, string(name)), "is missing from %s", n)
		}
		given[i] = true
		if m := c.value(n.fields[i].node, got[string(name)], member, append(path, string(name))); m != nil {
			return m
		}
	}
	defer func(outer bool) { c.inDefault = outer }(c.inDefault)
	c.inDefault = true
	for i, f := range n.fields {
		if !given[i] && (f.fallback() == nil || c.value(f.node, got[f.name], f.fallback(), path) != nil) {
			return mismatch(append(path, f.name), "has a value that was not written")
		}
	}
	return nil
}

func (c *comparer) collection(n *node, got any, want jsonpath.Value, path []string) *Mismatch {
	items, _ := got.([]any)
	entries, _ := got.(map[string]any)
	count := 0
	for key, wanted := range want.Children() {
		element, found := entries[string(key)]
		if count < len(items) {
			element, found = items[count], true
		}
		if count++; !found {
			return mismatch(path, "lacks an element")
		}
		if m := c.value(n.element, element, wanted, path); m != nil {
			return m
		}
	}
	if count != len(items)+len(entries) {
		return mismatch(path, "has another number of elements")
	}
	return nil
}

// sameDefault compares by the underlying type, and lets a float be any number or text that parses to it.
func sameDefault(got any, want jsonpath.Value) bool {
	f, err := strconv.ParseFloat(string(want.Text()), 64)
	switch got := got.(type) {
	case float32:
		return err == nil && (got == float32(f) || math.IsNaN(f) && math.IsNaN(float64(got)))
	case float64:
		return err == nil && (got == f || math.IsNaN(f) && math.IsNaN(got))
	case []byte:
		raw, ok := latin1(want.Text())
		return want[0] == '"' && ok && bytes.Equal(got, raw)
	}
	return sameScalar(&node{}, got, want)
}

func sameScalar(n *node, got any, want jsonpath.Value) bool {
	switch got := got.(type) {
	case nil:
		return want[0] == 'n'
	case bool:
		return string(want) == strconv.FormatBool(got)
	case int32:
		return sameInteger(n, int64(got), want)
	case int64:
		return sameInteger(n, got, want)
	case string:
		return want[0] == '"' && got == string(want.Text()) || got != "" && got == string(jsontext.Encrypted(want))
	case []byte:
		return sameBytes(n, got, want)
	}
	return false
}

func sameInteger(n *node, got int64, want jsonpath.Value) bool {
	if want[0] != '"' || n.logical == "" {
		return sameNumber(big.NewRat(got, 1), want)
	}
	t, _, ok := n.parseTime(string(want.Text()))
	nanos := new(big.Int).Mul(big.NewInt(t.Unix()), big.NewInt(1e9))
	nanos.Add(nanos, big.NewInt(int64(t.Nanosecond())))
	return ok && nanos.Div(nanos, big.NewInt(int64(timeUnits[n.logical]))).Cmp(big.NewInt(got)) == 0
}

func sameNumber(got *big.Rat, text []byte) bool {
	if _, withinLimits := parseNumber(string(text)); !withinLimits {
		return false
	}
	want, _ := new(big.Rat).SetString(string(text))
	return got.Cmp(want) == 0
}

func sameBytes(n *node, got []byte, want jsonpath.Value) bool {
	switch n.logical {
	case "decimal":
		return len(got) <= 2*maxDigits && sameNumber(avro.RatFromBytes(got, n.scale), want.Text())
	case "big-decimal": // It holds the unscaled value as bytes, and then the scale.
		size, start := binary.Varint(got)
		if start <= 0 || size < 0 || size >= int64(len(got)-start) {
			return false
		}
		scale, _ := binary.Varint(got[start+int(size):])
		return scale >= 0 && scale <= 2*maxDigits && sameBytes(&node{logical: "decimal", scale: int(scale)}, got[start:][:size], want)
	case "uuid":
		return strings.EqualFold(hex.EncodeToString(got), strings.ReplaceAll(string(want.Text()), "-", ""))
	}
	if want[0] == '[' {
		raw, ok := byteArray(want)
		return ok && bytes.Equal(got, raw)
	}
	return want[0] == '"' && bytes.Equal(got, want.Text())
}
