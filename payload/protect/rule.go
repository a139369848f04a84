package protect

import (
	"errors"
	"fmt"
	"strings"

	"github.com/postrider/postrider/internal/base/jsonpath"
)

// Rule lists the fields to protect in one event type. Paths look like $.card.number, $.items[*].note,
// $.phones[0] or $["a.b"].*; the leading "$." is optional. Types and paths ignore case, except in Keep and
// where the other spelling has a rule or path of its own.
//
// All rules that match an event apply. If several actions select one field, the first of Drop, Mask,
// Hash and Encrypt wins. Missing fields are ignored, and null stays null unless it is removed.
//
// Unless Exact is set, a near miss is an error: a path that matches nothing while a field with a similar path is left
// in clear, or a type without rules whose name is similar and whose payload has one of the fields. Similar names
// differ in separators, or by one typing error if they have five letters or more. A similar path may also have
// another parent, and a similar type a version suffix.
type Rule struct {
	EventType string   // a type, several separated by commas, or "*" for every type
	Keep      []string // if not empty, all other fields are removed, including those listed below
	Drop      []string // removed
	Mask      []string // replaced with "***"
	Hash      []string // replaced with their HMAC-SHA256 in hexadecimal
	Encrypt   []string // replaced with {"$encrypted":"<base64>"}
	Exact     bool     // a type or field with a similar name is no mistake
}

// Validate checks the event type and the paths. It needs no keys.
func (r Rule) Validate() error {
	_, err := r.compile()
	return err
}

func (r Rule) compile() ([]selector, error) {
	pattern := r.EventType != everyType && typePattern.MatchString(r.EventType)
	if r.EventType == "" || pattern || r.EventType != strings.TrimSpace(r.EventType) {
		return nil, fmt.Errorf(`event type %q is not valid; use an exact type, or "*" for every type`, r.EventType)
	}
	var selectors []selector
	for a, paths := range [...][]string{keep: r.Keep, encrypt: r.Encrypt, hash: r.Hash, mask: r.Mask, drop: r.Drop} {
		for _, text := range paths {
			path, err := jsonpath.ParsePattern(rooted(text))
			if err != nil {
				return nil, fmt.Errorf("path %q: %w", text, err)
			}
			if len(path) == 0 && action(a) == drop {
				return nil, errors.New("cannot drop the whole payload; use $.* to drop every field")
			}
			selectors = append(selectors, selector{path: path, action: action(a), exact: r.Exact})
		}
	}
	if len(selectors) == 0 {
		return nil, errors.New("no fields are listed; set keep, drop, mask, hash or encrypt")
	}
	return selectors, nil
}

func rooted(path string) string {
	switch path = strings.TrimSpace(path); {
	case strings.HasPrefix(path, "$"):
		return path
	case strings.HasPrefix(path, "["), strings.HasPrefix(path, "."):
		return "$" + path
	}
	return "$." + path
}
