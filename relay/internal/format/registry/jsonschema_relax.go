package registry

import (
	"fmt"
	"regexp"
	"regexp/syntax"
)

// relaxed marks a subschema that has lost a constraint. The validator ignores unknown keywords.
const relaxed = "x-relaxed"

// relax removes the constraints that the validator cannot check, such as patterns with lookahead, and names one of
// them. The result accepts every document that the registered schema does.
func relax(files []schemaFile) (unchecked string) {
	for _, f := range files {
		eachSubschema(f.body, func(s map[string]any) {
			if removed := removeUncheckable(s); removed != "" {
				s[relaxed], unchecked = true, max(unchecked, removed)
			}
		})
	}
	if unchecked != "" {
		for _, f := range files {
			eachSubschema(f.body, removeNegations)
		}
	}
	return unchecked
}

func removeUncheckable(s map[string]any) (removed string) {
	for _, keyword := range []string{"$dynamicRef", "$recursiveRef"} {
		if s[keyword] != nil {
			delete(s, keyword)
			removed = keyword
		}
	}
	if pattern, ok := s["pattern"].(string); ok && !checkable(pattern) {
		delete(s, "pattern")
		removed = fmt.Sprintf("pattern %.100q", pattern)
	}
	byPattern, _ := s["patternProperties"].(map[string]any)
	for pattern := range byPattern {
		if !checkable(pattern) {
			delete(byPattern, pattern)
			delete(s, "additionalProperties")
			removed = fmt.Sprintf("pattern %.100q", pattern)
		}
	}
	return removed
}

var unicodeEscape = regexp.MustCompile(`\\u([[:xdigit:]]{4})`)

func checkable(pattern string) bool {
	_, err := syntax.Parse(unicodeEscape.ReplaceAllString(pattern, `\x{$1}`), syntax.Perl)
	return err == nil
}

// removeNegations handles the keywords that would reject more now that a subschema accepts more.
func removeNegations(s map[string]any) {
	for keyword, dependsOn := range map[string]any{
		"not": s["not"], "if": s["if"], "maxContains": s["contains"], "unevaluatedProperties": s, "unevaluatedItems": s,
	} {
		if s[keyword] != nil && mayBeRelaxed(dependsOn) {
			delete(s, keyword)
			s[relaxed] = true
		}
	}
	if alternatives := s["oneOf"]; mayBeRelaxed(alternatives) {
		all, _ := s["allOf"].([]any)
		s["allOf"] = append(all, map[string]any{"anyOf": alternatives})
		delete(s, "oneOf")
	}
}

// mayBeRelaxed assumes the worst of a reference instead of following it.
func mayBeRelaxed(schema any) (found bool) {
	eachSubschema(schema, func(s map[string]any) { found = found || s[relaxed] != nil || s["$ref"] != nil })
	return found
}
