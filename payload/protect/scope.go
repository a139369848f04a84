package protect

import (
	"bytes"
	"slices"

	"github.com/postrider/postrider/internal/base/jsonpath"
)

// Actions are ordered by how much they hide.
type action int

const (
	keep action = iota
	encrypt
	hash
	mask
	drop
)

type selector struct {
	path   jsonpath.Path
	action action
	exact  bool
}

func (s selector) keeps() bool { return s.action == keep }

// scope is what the rules say about one value of a payload.
type scope struct {
	selector            // the strongest one that ends at this value
	below    []selector // those that continue into it
	depth    int
	filtered bool // children are dropped unless a keep path reaches them
}

// noIndex is the index of an object's member.
const noIndex = -1

func rootScope(selectors []selector) scope {
	return newScope(slices.Clone(selectors), 0, slices.ContainsFunc(selectors, selector.keeps))
}

// newScope takes ownership of matches, the selectors whose first depth steps lead to the value.
func newScope(matches []selector, depth int, filtered bool) scope {
	s := scope{depth: depth, filtered: filtered}
	if filtered && !slices.ContainsFunc(matches, selector.keeps) {
		s.action = drop
	}
	for _, m := range matches {
		switch {
		case len(m.path) > depth:
		case m.keeps():
			s.filtered = false
		case m.action > s.action:
			s.selector = m
		}
	}
	s.below = slices.DeleteFunc(matches, func(m selector) bool {
		redundant := m.keeps() && !s.filtered || m.action == encrypt && s.action == encrypt
		return len(m.path) == depth || redundant
	})
	return s
}

// child matches names in any case, so that a spelling cannot evade a rule. Keep paths reveal fields, so they match
// exactly. A field that a path names exactly is not hidden by a path to another spelling.
func (s scope) child(name []byte, index int) scope {
	var matches, otherCase []selector
	named := false
	for _, m := range s.below {
		switch step := m.path[s.depth]; {
		case step.Any, step.IsIndex && step.Index == index:
			matches = append(matches, m)
		case step.IsIndex || index != noIndex:
		case step.Name == string(name):
			matches, named = append(matches, m), named || len(m.path) == s.depth+1
		case !m.keeps() && bytes.EqualFold([]byte(step.Name), name):
			otherCase = append(otherCase, m)
		}
	}
	for _, m := range otherCase {
		if !named || len(m.path) > s.depth+1 {
			matches = append(matches, m)
		}
	}
	return newScope(matches, s.depth+1, s.filtered)
}
