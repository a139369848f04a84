package schemadir

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

func reachable(root *jsonschema.Schema) []*jsonschema.Schema {
	nodes, seen := []*jsonschema.Schema{root}, map[*jsonschema.Schema]bool{root: true}
	for i := 0; i < len(nodes); i++ {
		for _, s := range append(inPlace(nodes[i]), nested(nodes[i])...) {
			if !seen[s] {
				nodes, seen[s] = append(nodes, s), true
			}
		}
	}
	return nodes
}

// inPlace returns the subschemas that apply to the same value as s.
func inPlace(s *jsonschema.Schema) []*jsonschema.Schema {
	return flatten(append(slices.Collect(maps.Values(s.Dependencies)), s.Ref, s.Not, s.If, s.Then, s.Else,
		s.AllOf, s.AnyOf, s.OneOf, slices.Collect(maps.Values(s.DependentSchemas)))...)
}

// nested returns the subschemas that apply to members and elements.
func nested(s *jsonschema.Schema) []*jsonschema.Schema {
	return flatten(slices.Collect(maps.Values(s.Properties)), slices.Collect(maps.Values(s.PatternProperties)),
		s.PropertyNames, s.AdditionalProperties, s.UnevaluatedProperties,
		s.Contains, s.Items, s.AdditionalItems, s.PrefixItems, s.Items2020, s.UnevaluatedItems)
}

func flatten(keywords ...any) (all []*jsonschema.Schema) {
	for _, keyword := range keywords {
		switch k := keyword.(type) {
		case []*jsonschema.Schema:
			all = append(all, k...)
		case *jsonschema.Schema:
			if k != nil {
				all = append(all, k)
			}
		}
	}
	return all
}

// Spend subtracts from steps an upper bound on the work of validating value, and reports whether any are left.
// Nested alternatives can make that work exponential.
func Spend(steps *int, s *jsonschema.Schema, value any) bool {
	*steps -= 1 + len(s.Properties)/8 + len(s.Required)/8
	if _, text := value.(string); s.Enum != nil && text {
		*steps -= len(s.Enum.Values) / 64
	} else if s.Enum != nil {
		*steps -= len(s.Enum.Values)
	}
	children, _ := value.([]any)
	if object, ok := value.(map[string]any); ok {
		children = slices.Collect(maps.Values(object))
	}
	exceeds := func(subschemas []*jsonschema.Schema, value any) bool {
		return slices.ContainsFunc(subschemas, func(sub *jsonschema.Schema) bool { return !Spend(steps, sub, value) })
	}
	*steps -= len(children)
	return *steps >= 0 && !exceeds(inPlace(s), value) && !slices.ContainsFunc(children, func(child any) bool { return exceeds(nested(s), child) })
}

// checkReferences rejects cycles, which would fail every event, and dynamic references, whose targets can be
// neither metered nor compared.
func checkReferences(nodes []*jsonschema.Schema) error {
	open := map[*jsonschema.Schema]bool{}
	var loops func(s *jsonschema.Schema) bool
	loops = func(s *jsonschema.Schema) bool {
		if _, seen := open[s]; !seen {
			open[s] = true
			open[s] = slices.ContainsFunc(inPlace(s), loops)
		}
		return open[s]
	}
	for _, s := range nodes {
		switch where := strings.TrimPrefix(s.Location, base); {
		case s.DynamicRef != nil || s.RecursiveRef != nil:
			return fmt.Errorf("%s: $dynamicRef and $recursiveRef are not supported; use $ref", where)
		case loops(s):
			return fmt.Errorf("%s: $ref leads to a cycle; a schema may refer to itself only inside a property or item", where)
		}
	}
	return nil
}
