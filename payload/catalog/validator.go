package catalog

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp/syntax"
	"sync"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/postrider/postrider/payload/internal/schemadir"
)

// The cost of validation is counted in steps, not timed, so that the result does not depend on load.
const (
	maxSteps       = 1_000_000
	bytesPerStep   = 16
	levelsPerStep  = 8                    // every failed rule copies its path, so steps cost more in a deep payload
	matchesPerStep = 128                  // a pattern may run each of its instructions on each byte
	regexWork      = 100 * matchesPerStep // per byte of a string that format "regex" compiles
	numberSteps    = 2                    // numbers are parsed as exact fractions
)

var (
	errCostly    = fmt.Errorf("validation exceeds the limit of %d steps; shorten the payload or simplify the schema", maxSteps)
	errNotUnique = errors.New("items are not unique")
)

// validator applies one schema at a bounded cost. Unbounded, a recursive anyOf takes exponential time.
type validator struct {
	root     *jsonschema.Schema
	declared map[string]bool // property names that the schema mentions

	mu        sync.Mutex
	stepsLeft int
}

func newValidator(schema *schemadir.Schema, sizes patternSizes) *validator {
	v := &validator{root: schema.Root, declared: map[string]bool{}}
	for _, s := range schema.Nodes {
		for name := range s.Properties {
			v.declared[name] = true
		}
		v.meter(s, sizes)
	}
	return v
}

func (v *validator) validate(value any, depth int) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.stepsLeft = maxSteps / (1 + depth/levelsPerStep)
	err := v.root.Validate(value)
	if v.stepsLeft < 0 { // even without an error: "not" inverts one
		return errCostly
	}
	return err
}

// meter makes a subschema count its steps. The library cannot be interrupted, but it checks the format before it
// descends and returns if that fails.
func (v *validator) meter(s *jsonschema.Schema, sizes patternSizes) {
	steps := 1 + len(s.AllOf) + len(s.AnyOf) + len(s.OneOf) + len(s.Required)/8
	choices := 0
	if s.Enum != nil && len(s.Enum.Values) > 8 { // enum precedes format, so move a long one behind it
		choices = len(s.Enum.Values)
		s.AllOf, s.Enum = append(s.AllOf, &jsonschema.Schema{DraftVersion: s.DraftVersion, Location: s.Location, Enum: s.Enum}), nil
	}
	textWork, keyWork := sizes.work(s)
	// The library's uniqueItems is quadratic for items that differ only in signs or nesting.
	format, unique := s.Format, s.UniqueItems
	s.Format, s.UniqueItems = &jsonschema.Format{}, false
	if format != nil {
		s.Format.Name = format.Name
	}
	s.Format.Validate = func(value any) error {
		v.stepsLeft -= steps
		switch value := value.(type) {
		case map[string]any:
			v.stepsLeft -= choices + len(value)*(1+len(s.PatternProperties))
			if keyWork > 0 {
				for key := range value {
					v.stepsLeft -= len(key) * keyWork / matchesPerStep
				}
			}
		case []any:
			if v.stepsLeft -= choices + len(value); unique && !v.unique(value) {
				return errNotUnique
			}
		case string:
			v.stepsLeft -= (choices+len(value))/bytesPerStep + len(value)*textWork/matchesPerStep
		case json.Number:
			v.stepsLeft -= (1 + choices) * (numberSteps + len(value)/bytesPerStep)
		}
		switch {
		case v.stepsLeft < 0:
			return errCostly
		case format != nil:
			return format.Validate(value)
		}
		return nil
	}
}

// patternSizes caches the number of instructions of each pattern, which many subschemas may share.
type patternSizes map[jsonschema.Regexp]int

// work returns the number of instructions that s may run on each byte of a string and of a key.
func (sizes patternSizes) work(s *jsonschema.Schema) (text, key int) {
	size := func(pattern jsonschema.Regexp) int {
		if sizes[pattern] == 0 {
			parsed, _ := syntax.Parse(pattern.String(), syntax.Perl) // it has compiled before
			program, _ := syntax.Compile(parsed.Simplify())
			sizes[pattern] = len(program.Inst)
		}
		return sizes[pattern]
	}
	if s.Pattern != nil {
		text = size(s.Pattern)
	}
	if s.Format != nil && s.Format.Name == "regex" {
		text += regexWork
	}
	for pattern := range s.PatternProperties {
		key += size(pattern)
	}
	return text, key
}

func (v *validator) unique(items []any) bool {
	seen := map[string]bool{}
	for i := 0; i < len(items) && v.stepsLeft >= 0; i++ {
		text := schemadir.Canonical(items[i])
		if v.stepsLeft -= 1 + len(text)/8; seen[text] {
			return false
		}
		seen[text] = true
	}
	return true
}
