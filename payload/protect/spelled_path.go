package protect

import (
	"bytes"
	"regexp"
	"slices"

	"github.com/postrider/postrider/internal/base/jsonpath"
	"github.com/postrider/postrider/internal/base/similar"
)

// step leads to an object's member or an array's element.
type step struct {
	name   []byte
	folded similar.Name
	index  int  // noIndex for a member
	any    bool // only in a rule
}

func (s *step) named() bool { return !s.any && s.index == noIndex }

// spelledPath is a path that hides a field by name, prepared for comparison with the fields of a payload.
type spelledPath struct {
	selector
	steps []step
}

// spelledPaths leaves out keep paths, because a slip in one only hides more.
func spelledPaths(selectors []selector) (paths []spelledPath) {
	for _, s := range selectors {
		if s.exact || s.keeps() {
			continue
		}
		p := spelledPath{selector: s}
		for _, from := range s.path {
			if !from.IsIndex {
				from.Index = noIndex
			}
			p.steps = append(p.steps, step{name: []byte(from.Name), folded: similar.Fold(from.Name), index: from.Index, any: from.Any})
		}
		for len(p.steps) > 0 && p.steps[len(p.steps)-1].any { // phones[*] is about phones, whatever its shape.
			p.steps = p.steps[:len(p.steps)-1]
		}
		if slices.ContainsFunc(p.steps, func(s step) bool { return s.named() }) {
			paths = append(paths, p)
		}
	}
	return paths
}

// mayEndIn rules out most fields cheaply: no slip changes both ends of a name.
func (p *spelledPath) mayEndIn(last *step) bool {
	a, b := p.steps[len(p.steps)-1].folded, last.folded
	return len(a) == 0 || len(b) > 0 && (a[0] == b[0] || a[len(a)-1] == b[len(b)-1])
}

// names reports whether the path is that of the field, in any case.
func (p *spelledPath) names(field []step) bool {
	return slices.EqualFunc(p.steps, field, func(want, got step) bool {
		return want.any || want.index == got.index && bytes.EqualFold(want.name, got.name)
	})
}

// resembles reports whether the field's path ends like this one, apart from separators and a typing error in each name.
func (p *spelledPath) resembles(field []step) bool {
	for path := p.steps; len(path) > 0; {
		if len(field) == 0 {
			return false
		}
		want, got := &path[len(path)-1], &field[len(field)-1]
		switch {
		case want.named() && !got.named() && len(path) < len(p.steps): // The path lacks a [*].
			field = field[:len(field)-1]
		case want.any, want.index == got.index && (!want.named() || want.folded.Resembles(got.folded)):
			path, field = path[:len(path)-1], field[:len(field)-1]
		default:
			var ok bool
			if path, field, ok = cutJoined(path, field); !ok {
				return false
			}
		}
	}
	return true
}

// cutJoined removes the last names of two paths if they differ only in where the dots are, as card.number and
// cardNumber do.
func cutJoined(a, b []step) (restA, restB []step, ok bool) {
	var x, y similar.Name
	for {
		if len(x) == 0 {
			a, x = cutName(a)
		}
		if len(y) == 0 {
			b, y = cutName(b)
		}
		n := min(len(x), len(y))
		if n == 0 || !slices.Equal(x[len(x)-n:], y[len(y)-n:]) {
			return nil, nil, false
		}
		if x, y = x[:len(x)-n], y[:len(y)-n]; len(x)+len(y) == 0 {
			return a, b, true
		}
	}
}

func cutName(path []step) (rest []step, last similar.Name) {
	if len(path) == 0 {
		return nil, nil
	}
	return path[:len(path)-1], path[len(path)-1].folded
}

var fieldName = regexp.MustCompile(`^[$@]?([\pL\pM_. -]\d{0,2}){1,48}$`)

// display returns a field's path for an error. Names that may be data, such as the keys of a map of addresses, and
// indexes become wildcards.
func display(field []step) jsonpath.Path {
	path := make(jsonpath.Path, len(field))
	for i, s := range field {
		if path[i].Any = !s.named() || !fieldName.Match(s.name); !path[i].Any {
			path[i].Name = string(s.name)
		}
	}
	return path
}
