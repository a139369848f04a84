package schemadir

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/postrider/postrider/internal/base/similar"
)

var (
	// constraints are the keywords whose misspelling lets invalid payloads pass.
	constraints = strings.Fields(`$ref type enum const format pattern required properties additionalProperties patternProperties
		propertyNames unevaluatedProperties minProperties maxProperties dependencies dependentRequired dependentSchemas items prefixItems
		additionalItems unevaluatedItems minItems maxItems uniqueItems contains minContains maxContains minLength maxLength minimum
		maximum exclusiveMinimum exclusiveMaximum multipleOf allOf anyOf oneOf`)
	// shortConstraints are one letter away from ordinary words, such as note and when.
	shortConstraints = strings.Fields("if then else not")
)

// meantKeyword returns the keyword that name nearly is, or "".
func meantKeyword(name string) string {
	if slices.Contains(constraints, name) || slices.Contains(shortConstraints, name) || strings.HasPrefix(name, "x-") || len(name) > 64 {
		return ""
	}
	folded := similar.Fold(strings.Replace(name, "roperty", "roperties", 1))
	for _, keyword := range slices.Concat(constraints, shortConstraints) {
		if slices.Equal(folded, similar.Fold(keyword)) {
			return keyword
		}
	}
	for _, keyword := range constraints {
		if len(folded) > 2 && name != "$defs" && folded.OneApart(similar.Fold(keyword)) {
			return keyword
		}
	}
	return ""
}

// misspellings describes the ignored keywords of the subschemas that are close to real ones.
func (d *documents) misspellings(nodes []*jsonschema.Schema) (found []string) {
	for _, s := range nodes {
		address, pointer, _ := strings.Cut(s.Location, "#")
		object, _ := descend(d.find(address), pointer).(map[string]any)
		for _, name := range slices.Sorted(maps.Keys(object)) {
			meant, known := d.meant[name]
			if !known {
				meant = meantKeyword(name)
				d.meant[name] = meant
			}
			if meant != "" {
				where, _ := url.PathUnescape(strings.TrimSuffix(strings.TrimPrefix(s.Location, base), "#"))
				found = append(found, fmt.Sprintf("%s: %q is not a keyword, so it is ignored; did you mean %q?", where, name, meant))
			}
		}
	}
	return found
}

var pointerEscapes = strings.NewReplacer("~1", "/", "~0", "~")

// descend follows a JSON pointer from a URL.
func descend(value any, pointer string) any {
	for _, token := range strings.Split(pointer, "/")[1:] {
		token, _ = url.PathUnescape(token)
		switch parent := value.(type) {
		case map[string]any:
			value = parent[pointerEscapes.Replace(token)]
		case []any:
			if i, err := strconv.Atoi(token); err == nil && i >= 0 && i < len(parent) {
				value = parent[i]
			}
		}
	}
	return value
}
