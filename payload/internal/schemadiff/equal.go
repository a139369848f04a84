package schemadiff

import (
	"fmt"
	"maps"
	"math/big"
	"reflect"
	"slices"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/postrider/postrider/payload/internal/schemadir"
)

type schema = jsonschema.Schema

var annotations = []string{"DraftVersion", "Location", "ID", "Anchor", "RecursiveAnchor", "DynamicAnchor",
	"Title", "Description", "Default", "Comment", "ReadOnly", "WriteOnly", "Examples", "Deprecated"}

// constraints returns the fields that restrict values. With reflection, a keyword that this package does not know
// is undecided instead of ignored.
func constraints(s *schema) map[string]any {
	fields := map[string]any{}
	value := reflect.ValueOf(s).Elem()
	for i := range value.NumField() {
		field, v := value.Type().Field(i), value.Field(i)
		empty := v.IsZero() || (v.Kind() == reflect.Map || v.Kind() == reflect.Slice) && v.Len() == 0
		if field.IsExported() && !empty && !slices.Contains(annotations, field.Name) {
			fields[field.Name] = v.Interface()
		}
	}
	return fields
}

// resolve follows schemas that consist of a $ref alone.
func resolve(s *schema) *schema {
	for s.Ref != nil && len(constraints(s)) == 1 {
		s = s.Ref
	}
	return s
}

// equal compares schemas or keyword values, following references and ignoring annotations.
func equal(a, b any) bool { return assumedEqual{}.equal(a, b) }

// assumedEqual ends the comparison of recursive schemas.
type assumedEqual map[[2]*schema]bool

func (seen assumedEqual) equal(a, b any) bool {
	if reflect.TypeOf(a) != reflect.TypeOf(b) {
		return false
	}
	switch a := a.(type) {
	case *schema:
		x, y := resolve(a), resolve(b.(*schema))
		if seen[[2]*schema{x, y}] {
			return true
		}
		seen[[2]*schema{x, y}] = true
		if x.Contains != nil && (x.DraftVersion < 2020) != (y.DraftVersion < 2020) { // its effect on unevaluatedItems differs
			return false
		}
		return maps.EqualFunc(constraints(x), constraints(y), seen.equal)
	case []*schema:
		return slices.EqualFunc(a, b.([]*schema), func(x, y *schema) bool { return seen.equal(x, y) })
	case *jsonschema.Format:
		return a.Name == b.(*jsonschema.Format).Name
	case *jsonschema.Enum:
		return schemadir.Canonical(a.Values) == schemadir.Canonical(b.(*jsonschema.Enum).Values)
	case *big.Rat, jsonschema.Regexp:
		return fmt.Sprint(a) == fmt.Sprint(b)
	}
	if reflect.ValueOf(a).Kind() == reflect.Map {
		return maps.EqualFunc(byName(a), byName(b), seen.equal)
	}
	return reflect.DeepEqual(a, b)
}

// byName converts a map whose keys are names or patterns.
func byName(m any) map[string]any {
	named := map[string]any{}
	for key, value := range reflect.ValueOf(m).Seq2() {
		named[fmt.Sprint(key.Interface())] = value.Interface()
	}
	return named
}
