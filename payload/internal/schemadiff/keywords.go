package schemadiff

import (
	"cmp"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/postrider/postrider/internal/base/jsonpath"
)

var allTypes = []string{"null", "boolean", "integer", "number", "string", "array", "object"}

func allows(s *schema, name string) bool {
	return s.Types == nil || slices.Contains(s.Types.ToStrings(), name) || name == "integer" && allows(s, "number")
}

func overlap(a, b *schema) bool {
	return slices.ContainsFunc(allTypes, func(name string) bool { return allows(a, name) && allows(b, name) })
}

func typeNames(s *schema) string {
	if s.Types == nil {
		return "any"
	}
	return strings.Join(s.Types.ToStrings(), " or ")
}

// keywords compares the types, and then the keywords of each type that both schemas allow.
func (c checker) keywords(w, r *schema) {
	if slices.ContainsFunc(allTypes, func(name string) bool { return allows(w, name) && !allows(r, name) }) {
		c.changed(Breaking, "type", typeNames(w), typeNames(r))
	}
	if r.Enum != nil || r.Const != nil {
		c.report(Breaking, "enum or const "+c.pick("added", "removed"))
	}
	both := func(name string) bool { return allows(w, name) && allows(r, name) }
	if both("string") {
		c.text(w, r)
	}
	if both("integer") {
		c.number(w, r)
	}
	if both("array") {
		c.array(w, r)
	}
	if both("object") {
		c.object(w, r)
	}
}

func (c checker) size(noun string, wMin, rMin, wMax, rMax *int) {
	show := func(n *int) string {
		if n == nil {
			return "none"
		}
		return strconv.Itoa(*n)
	}
	if rMin != nil && *rMin > *cmp.Or(wMin, new(int)) {
		c.changed(Breaking, "min"+noun, show(wMin), show(rMin))
	}
	if rMax != nil && (wMax == nil || *rMax < *wMax) {
		c.changed(Breaking, "max"+noun, show(wMax), show(rMax))
	}
}

func (c checker) text(w, r *schema) {
	c.size("Length", w.MinLength, r.MinLength, w.MaxLength, r.MaxLength)
	switch {
	case r.Pattern == nil:
	case w.Pattern == nil:
		c.changed(Breaking, "pattern", "none", r.Pattern.String())
	case !equal(w.Pattern, r.Pattern):
		c.changed(Undecided, "pattern", w.Pattern.String(), r.Pattern.String())
	}
	switch {
	case r.Format == nil:
	case w.Format == nil:
		c.changed(Breaking, "format", "none", r.Format.Name)
	case !equal(w.Format, r.Format):
		c.changed(Undecided, "format", w.Format.Name, r.Format.Name)
	}
}

func decimal(n *big.Rat) string {
	if n == nil {
		return "none"
	}
	digits, _ := n.FloatPrec()
	return n.FloatString(digits)
}

// bound is a minimum (sign 1) or a maximum (sign -1).
type bound struct {
	sign      int
	limit     *big.Rat
	exclusive bool
}

func newBound(sign int, inclusive, exclusive *big.Rat, integers bool) bound {
	a, b := bound{sign, inclusive, false}, bound{sign, exclusive, true}
	if integers && exclusive != nil && exclusive.IsInt() {
		b = bound{sign, new(big.Rat).Add(exclusive, big.NewRat(int64(sign), 1)), false}
	}
	if b.stricter(a) {
		return b
	}
	return a
}

func (b bound) stricter(than bound) bool {
	if b.limit == nil || than.limit == nil {
		return b.limit != nil
	}
	order := b.sign * b.limit.Cmp(than.limit)
	return order > 0 || order == 0 && b.exclusive && !than.exclusive
}

func (b bound) String() string {
	if b.exclusive {
		return decimal(b.limit) + " (exclusive)"
	}
	return decimal(b.limit)
}

func (c checker) number(w, r *schema) {
	integers := !allows(w, "number")
	compare := func(keyword string, of func(*schema) bound) {
		if of(r).stricter(of(w)) {
			c.changed(Breaking, keyword, of(w).String(), of(r).String())
		}
	}
	compare("minimum", func(s *schema) bound { return newBound(1, s.Minimum, s.ExclusiveMinimum, integers) })
	compare("maximum", func(s *schema) bound { return newBound(-1, s.Maximum, s.ExclusiveMaximum, integers) })
	step := w.MultipleOf
	if step == nil && integers {
		step = big.NewRat(1, 1)
	}
	if r.MultipleOf != nil && (step == nil || !new(big.Rat).Quo(step, r.MultipleOf).IsInt()) {
		c.changed(Breaking, "multipleOf", decimal(w.MultipleOf), decimal(r.MultipleOf))
	}
}

// subschema converts a keyword that is a schema, a boolean or absent.
func subschema(keyword any) *schema {
	if keyword == any(false) {
		return nothing
	}
	s, _ := keyword.(*schema)
	return resolve(cmp.Or(s, anything))
}

// items returns the schemas of the leading items and, last, that of all others, in any draft.
func items(s *schema) []*schema {
	if tuple, ok := s.Items.([]*schema); ok {
		return append(slices.Clone(tuple), subschema(s.AdditionalItems))
	}
	return append(slices.Clone(s.PrefixItems), cmp.Or(s.Items2020, subschema(s.Items)))
}

func (c checker) array(w, r *schema) {
	c.size("Items", w.MinItems, r.MinItems, w.MaxItems, r.MaxItems)
	if r.UniqueItems && !w.UniqueItems {
		c.changed(Breaking, "uniqueItems", "false", "true")
	}
	writer, reader := items(w), items(r)
	for i, n := 0, max(len(writer), len(reader)); i < n; i++ {
		step := "[*]"
		if i < n-1 {
			step = fmt.Sprintf("[%d]", i)
		}
		c.at(step).subset(writer[min(i, len(writer)-1)], reader[min(i, len(reader)-1)])
	}
}

func (c checker) member(name string) checker {
	return c.at(strings.TrimPrefix(jsonpath.Path{{Name: name}}.String(), "$"))
}

func (c checker) object(w, r *schema) {
	c.size("Properties", w.MinProperties, r.MinProperties, w.MaxProperties, r.MaxProperties)
	required := map[string]bool{}
	for _, name := range w.Required {
		required[name] = true
	}
	*c.budget -= (len(w.Required) + len(r.Required)) / 64
	for _, name := range r.Required {
		if !required[name] {
			c.member(name).report(Breaking, c.pick("now required", "no longer required"))
		}
	}
	wOthers, rOthers := subschema(w.AdditionalProperties), subschema(r.AdditionalProperties)
	if !equal(w.PatternProperties, r.PatternProperties) && (len(r.PatternProperties) > 0 || !isTrue(rOthers)) {
		c.report(Undecided, `cannot compare a change to "patternProperties"`)
	}
	for _, name := range keys(w.Properties, r.Properties) {
		writer, reader, c := w.Properties[name], r.Properties[name], c.member(name)
		switch {
		case writer != nil && reader != nil:
			c.subset(writer, reader)
		case matchesPattern(w, name) || matchesPattern(r, name):
			c.report(Undecided, "cannot compare a property with patternProperties")
		case reader == nil:
			c.subset(writer, rOthers)
		case c.direction == Forward:
			c.report(Breaking, "property removed")
		case !isTrue(wOthers) || required[name] || c.partial && (c.hasMaps || c.mentioned[name]):
			c.subset(wOthers, reader)
		default: // a new property: old events are assumed to hold only those that their schema mentions
		}
	}
	c.at(".*").subset(wOthers, rOthers)
}

func matchesPattern(s *schema, name string) bool {
	for pattern := range s.PatternProperties {
		if pattern.MatchString(name) {
			return true
		}
	}
	return false
}
