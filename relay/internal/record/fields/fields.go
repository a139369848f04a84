// Package fields names the fields that rules protect, and finds those that other rules would publish in clear.
package fields

import (
	"bytes"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/jsonpath"
	"github.com/postrider/postrider/payload/protect"
)

// Field is a path in the payloads of an event type, or of all types if that is "*".
type Field struct {
	Type string // It is empty in an entry of protect.removed that applies to any type.
	Path string // It is in the form of jsonpath.Path.String.
}

// String returns the form that Parse reads.
func (f Field) String() string { return f.Type + f.Path }

// root does not match the $ in the name of a nested Java class.
var root = regexp.MustCompile(`\$(\.|\[|$)`)

// Parse reads an event type followed by a path from $, or only a path.
func Parse(text string) (f Field, err error) {
	if text = strings.TrimSpace(text); text == "" {
		return f, errors.New("it is empty")
	}
	if at := root.FindStringIndex(text); at != nil {
		f.Type, text = strings.TrimSpace(text[:at[0]]), text[at[0]:]
	}
	f.Path, err = normalize(text)
	return f, err
}

func normalize(text string) (string, error) {
	switch text = strings.TrimSpace(text); {
	case strings.HasPrefix(text, "$"):
	case strings.HasPrefix(text, "["), strings.HasPrefix(text, "."):
		text = "$" + text
	default:
		text = "$." + text
	}
	path, err := jsonpath.ParsePattern(text)
	return path.String(), err
}

// Rules are valid rules, and the fields that an operator has released.
type Rules struct {
	Rules   []protect.Rule
	Removed []Field
}

// unlisted stands for the fields that a keep list leaves out.
const unlisted = "$[*]"

// Protected returns the fields that the rules hide.
func (r *Rules) Protected() (fields []Field) {
	p := r.protector()
	for _, rule := range r.Rules {
		paths := slices.Concat(rule.Drop, rule.Mask, rule.Hash, rule.Encrypt)
		if len(rule.Keep) > 0 {
			paths = append(paths, unlisted)
		}
		types := rule.EventTypes()
		for _, eventType := range types[min(1, len(types)-1):] { // A list's whole text comes first.
			for _, text := range paths {
				path, _ := normalize(text)
				if f := (Field{eventType, path}); hides(p, f) { // Otherwise these very rules would be refused.
					fields = append(fields, f)
				}
			}
		}
	}
	return fields
}

// Check returns a Diagnosis if the rules would publish one of the fields, and it is not among the removed ones.
func (r *Rules) Check(protected []Field) error {
	p := r.protector()
	var exposed []string
	for _, f := range protected {
		removed := slices.ContainsFunc(r.Removed, func(o Field) bool {
			return (o.Type == "" || strings.EqualFold(o.Type, f.Type)) && strings.EqualFold(o.Path, f.Path)
		})
		if !removed && !hides(p, f) {
			exposed = append(exposed, f.String())
		}
	}
	if len(exposed) == 0 {
		return nil
	}
	slices.Sort(exposed)
	all := slices.Clone(exposed)
	for _, f := range r.Removed {
		all = append(all, f.String())
	}
	list, _ := json.Marshal(all) // Strings always encode, and YAML reads the result.
	return diagnosis.Conflict.New("protect.rules",
		"would publish in clear what a relay of this outbox has protected: "+strings.Join(exposed, ", ")).
		Say("use the configuration that has those rules\nif you have removed or corrected them on purpose, set protect.removed: " + string(list))
}

// protector masks what the rules encrypt or hash, so that it needs no keys.
func (r *Rules) protector() *protect.Protector {
	rules := slices.Clone(r.Rules)
	for i, rule := range rules {
		rules[i] = protect.Rule{EventType: rule.EventType, Keep: rule.Keep, Drop: rule.Drop, Mask: slices.Concat(rule.Mask, rule.Hash, rule.Encrypt), Exact: true}
	}
	p, _ := protect.New(protect.Options{Rules: rules})
	return p
}

const (
	// unnamed is a type, a name and a value that no rule has.
	unnamed = "\x7fprobe\x7f"
	// maxIndex bounds a probe. A higher index is probed as a wildcard.
	maxIndex = 10_000
)

// hides applies the rules to a payload that has only this field, so that it agrees with them on case, wildcards and keep lists.
func hides(p *protect.Protector, f Field) bool {
	path, err := jsonpath.ParsePattern(f.Path)
	if err != nil || p == nil {
		return false
	}
	var value any = unnamed
	for _, step := range slices.Backward(path) {
		switch {
		case step.Any, step.Index > maxIndex:
			value = map[string]any{"*": value}
		case step.IsIndex:
			value = append(make([]any, step.Index), value)
		default:
			value = map[string]any{step.Name: value}
		}
	}
	if f.Type == "*" {
		f.Type = unnamed
	}
	probe, _ := json.Marshal(value) // Maps, slices and strings always encode.
	published, err := p.Apply("", f.Type, probe)
	return err == nil && !bytes.Contains(published, []byte(unnamed))
}
