package schemadiff

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/postrider/postrider/payload/internal/schemadir"
)

// maxComparisons bounds the search through nested alternatives.
const maxComparisons = 20_000

// maxSteps bounds the validation of constants and enumerated values.
const maxSteps = 4_000_000

var anything, nothing = &schema{}, &schema{Bool: new(bool)}

// checker reports where a reader schema, r, may reject a value that a writer schema, w, allows. It is passed by
// value, so that each subschema has its own position.
type checker struct {
	direction Direction
	mentioned map[string]bool // property names anywhere in the writer's schema
	hasMaps   bool            // that schema also describes properties without naming them
	budget    *int
	steps     *int
	reported  map[Finding]bool
	visited   map[visit]bool
	findings  *[]Finding

	path    string
	partial bool // keywords elsewhere restrict the writer too, and may make a change harmless
}

type visit struct {
	w, r    *schema
	partial bool
}

func check(w, r *schemadir.Schema, direction Direction) (findings []Finding) {
	if direction == Forward {
		w, r = r, w
	}
	budget, steps := maxComparisons, maxSteps
	c := checker{direction: direction, mentioned: map[string]bool{}, budget: &budget,
		steps: &steps, reported: map[Finding]bool{},
		visited: map[visit]bool{}, findings: &findings, path: "$"}
	for _, s := range w.Nodes {
		others := subschema(s.AdditionalProperties)
		c.hasMaps = c.hasMaps || len(s.PatternProperties) > 0 || s.UnevaluatedProperties != nil || !isTrue(others) && !isFalse(others)
		names := slices.AppendSeq(slices.Clone(s.Required), maps.Keys(s.Properties))
		for name, dependency := range s.Dependencies {
			required, _ := dependency.([]string)
			names = append(append(names, name), required...)
		}
		for name, required := range s.DependentRequired {
			names = append(append(names, name), required...)
		}
		for _, name := range slices.AppendSeq(names, maps.Keys(s.DependentSchemas)) {
			c.mentioned[name] = true
		}
	}
	if c.subset(w.Root, r.Root); *c.budget < 0 {
		c.report(Undecided, "the schemas are too complex to compare")
	}
	return findings
}

func (c checker) report(result Result, change string) {
	if c.partial && result == Breaking {
		result, change = Undecided, change+"; the effect depends on other subschemas"
	}
	if f := (Finding{result, c.direction, c.path, change}); !c.reported[f] {
		*c.findings, c.reported[f] = append(*c.findings, f), true
	}
}

// pick words a change from the old schema to the new one, whichever is the writer.
func (c checker) pick(backward, forward string) string {
	if c.direction == Backward {
		return backward
	}
	return forward
}

func (c checker) changed(result Result, keyword, w, r string) {
	c.report(result, fmt.Sprintf("%s changed from %s to %s", keyword, c.pick(w, r), c.pick(r, w)))
}

func (c checker) at(step string) checker {
	c.path += step
	return c
}

func isFalse(s *schema) bool { return s.Bool != nil && !*s.Bool }

func isTrue(s *schema) bool { return s.Bool != nil && *s.Bool || len(constraints(s)) == 0 }

func (c checker) subset(w, r *schema) {
	w, r = resolve(w), resolve(r)
	if *c.budget--; *c.budget < 0 || c.visited[visit{w, r, c.partial}] || isFalse(w) || isTrue(r) || equal(w, r) {
		return
	}
	c.visited[visit{w, r, c.partial}] = true
	switch {
	case isFalse(r):
		c.report(Breaking, c.pick("no longer allowed", "now allowed, but the old schema rejects it"))
	case w.Const != nil:
		c.values(w, r, *w.Const)
	case w.Enum != nil:
		c.values(w, r, w.Enum.Values...)
	case len(w.AnyOf)+len(w.OneOf) > 0 && len(constraints(w)) == 1:
		for _, alternative := range slices.Concat(w.AnyOf, w.OneOf) {
			c.subset(alternative, r)
		}
	default:
		c.partial = c.partial || combined(w)
		c.keywords(w, r)
		c.combinations(w, r)
		c.opaque(w, r)
	}
}

// values decides a writer with finitely many values exactly.
func (c checker) values(w, r *schema, values ...any) {
	for _, value := range values {
		if !schemadir.Spend(c.steps, w, value) || !schemadir.Spend(c.steps, r, value) {
			*c.budget = -1
			return
		}
		if w.Validate(value) == nil && r.Validate(value) != nil {
			text, _ := json.Marshal(value) // it was decoded from JSON
			c.report(Breaking, fmt.Sprintf("value %s %s", text, c.pick("removed", "added")))
		}
	}
}

func combined(s *schema) bool {
	return s.Ref != nil || s.Not != nil || s.If != nil || s.UnevaluatedProperties != nil || s.UnevaluatedItems != nil ||
		len(s.AllOf)+len(s.AnyOf)+len(s.OneOf)+len(s.Dependencies)+len(s.DependentRequired)+len(s.DependentSchemas) > 0
}

func (c checker) combinations(w, r *schema) {
	parts := func(s *schema) []*schema {
		if s.Ref != nil {
			return append([]*schema{s.Ref}, s.AllOf...)
		}
		return s.AllOf
	}
	own := parts(w)
	for i, part := range parts(r) {
		switch {
		case slices.ContainsFunc(own, func(s *schema) bool { return equal(s, part) }):
		case i < len(own):
			c.subset(own[i], part)
		default:
			c.subset(w, part)
		}
	}
	if len(r.AnyOf) > 0 && !equal(w.AnyOf, r.AnyOf) {
		c.alternatives("anyOf", w, r.AnyOf)
	}
	if len(r.OneOf) > 0 && !equal(w.OneOf, r.OneOf) {
		c.alternatives("oneOf", w, r.OneOf)
	}
}

// alternatives looks for one alternative that accepts everything the writer allows.
func (c checker) alternatives(keyword string, w *schema, all []*schema) {
	candidates := slices.DeleteFunc(slices.Clone(all), func(s *schema) bool { return !overlap(w, resolve(s)) })
	accepts := func(r *schema) bool {
		trial := c
		trial.visited, trial.findings, trial.reported = maps.Clone(c.visited), new([]Finding), map[Finding]bool{}
		trial.subset(w, r)
		return len(*trial.findings) == 0
	}
	switch {
	case len(candidates) == 0:
		c.report(Breaking, "type "+typeNames(w)+c.pick(" removed", " added"))
	case len(candidates) == 1:
		c.subset(w, candidates[0])
	case keyword == "oneOf" || !slices.ContainsFunc(candidates, accepts):
		c.report(Undecided, "cannot compare the alternatives of "+keyword)
	}
}

// compared lists the fields that keywords and combinations handle.
var compared = strings.Fields(`Types Enum Const Format Ref AllOf AnyOf OneOf
	MinProperties MaxProperties Required Properties PatternProperties AdditionalProperties
	MinItems MaxItems UniqueItems Items AdditionalItems PrefixItems Items2020
	MinLength MaxLength Pattern Minimum Maximum ExclusiveMinimum ExclusiveMaximum MultipleOf`)

// opaque requires the reader's remaining keywords to be unchanged.
func (c checker) opaque(w, r *schema) {
	writer, reader := constraints(w), constraints(r)
	for _, field := range keys(reader, nil) {
		switch keyword := strings.ToLower(field[:1]) + field[1:]; {
		case slices.Contains(compared, field):
		case strings.HasPrefix(field, "Unevaluated"):
			c.report(Undecided, "cannot compare a changed schema that uses "+keyword)
		case !equal(writer[field], reader[field]), field == "Contains" && !equal(w.MinContains, r.MinContains):
			c.report(Undecided, fmt.Sprintf("cannot compare a change to %q", keyword))
		}
	}
}
