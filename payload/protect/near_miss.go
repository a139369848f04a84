package protect

import (
	"bytes"
	"fmt"
	"slices"
	"sync"

	"github.com/postrider/postrider/internal/base/jsonpath"
	"github.com/postrider/postrider/internal/base/similar"
)

// nearMissError reports a field in clear that a rule was probably meant for.
type nearMissError struct {
	error
	field jsonpath.Path
}

// Field lets the relay's commands mask the field, and show the rest of the payload.
func (e nearMissError) Field() string { return e.field.String() }

func similarTypeError(eventType string, t *ruledType, problem string) error {
	return fmt.Errorf("event type %.100q has no rule, but %q has, and %s; correct the rule or add this type to it, or set exact: true on it if they are different events",
		eventType, t.name, problem)
}

// checkNearMisses takes the paths that are known to match, by their first steps.
func (p *plan) checkNearMisses(eventType string, payload jsonpath.Value, applied []*jsonpath.Step) error {
	if path, field := findNearMiss(payload, p.selectors, nil, p.spelled, applied); field != nil {
		return nearMissError{field: field, error: fmt.Errorf("a rule names %s, which the event lacks, and %s would be published in clear; "+
			"correct the rule or add this field to it, or set exact: true on it if they are different fields", path, field)}
	}
	for _, t := range p.similar {
		if _, field := findNearMiss(payload, p.selectors, t.selectors, t.spelled, nil); field != nil {
			return nearMissError{field: field, error: similarTypeError(eventType, t, field.String()+" would be published in clear")}
		}
	}
	return nil
}

// findNearMiss returns a field that own leaves in clear, although borrowed would hide it or it resembles a path that
// matches nothing.
func findNearMiss(payload jsonpath.Value, own, borrowed []selector, paths []spelledPath, applied []*jsonpath.Step) (path, field jsonpath.Path) {
	if len(paths)+len(borrowed) == 0 {
		return nil, nil
	}
	s := searches.Get().(*search)
	defer s.release()
	for i := range paths {
		if !slices.Contains(applied, &paths[i].path[0]) {
			s.suspects = append(s.suspects, suspect{spelledPath: &paths[i]})
		}
	}
	if len(s.suspects)+len(borrowed) == 0 {
		return nil, nil
	}
	s.own.selectors = own
	if borrowed != nil {
		s.intended.selectors = slices.Concat(own, borrowed)
	}
	if s.value(payload); s.exposed != nil {
		return nil, s.exposed
	}
	for _, suspect := range s.suspects {
		if !suspect.matched && suspect.exposed != nil {
			return suspect.path, suspect.exposed
		}
	}
	return nil, nil
}

// suspect is a path that may match nothing.
type suspect struct {
	*spelledPath
	matched bool
	inside  int           // the depth of the similar field that the search is in, or 0
	exposed jsonpath.Path // the first similar field with a value in clear
}

// search visits every value of valid JSON once.
type search struct {
	suspects      []suspect
	own, intended scopes        // intended has selectors only for a similar type
	exposed       jsonpath.Path // the first value that only intended hides

	field []step       // the path of the current value
	names similar.Name // holds the folded names of field
}

// A path that names an optional field starts a search in most events.
var searches = sync.Pool{New: func() any { return new(search) }}

func (s *search) release() {
	clear(s.field[:cap(s.field)]) // The names are parts of the payload.
	*s = search{suspects: s.suspects[:0], field: s.field[:0], names: s.names[:0]}
	searches.Put(s)
}

// value returns the text after the value that starts it.
func (s *search) value(text []byte) []byte {
	if text[0] != '{' && text[0] != '[' {
		n := jsonpath.End(text)
		s.scalar(text[:n])
		return text[n:]
	}
	if _, rest, encrypted := cutEncrypted(text); encrypted {
		return rest
	}
	object := text[0] == '{'
	text = jsonpath.SkipSeparators(text[1:])
	for i := 0; text[0] != '}' && text[0] != ']'; i++ {
		next, start := step{index: i}, len(s.names)
		if object {
			n := jsonpath.End(text)
			name := jsonpath.Value(text[:n]).Text()
			s.names = similar.Append(s.names, name)
			next, text = step{name: name, folded: s.names[start:], index: noIndex}, jsonpath.SkipSeparators(text[n:])
		}
		s.enter(next)
		text = jsonpath.SkipSeparators(s.value(text))
		s.leave()
		s.names = s.names[:start]
	}
	return text[1:]
}

func (s *search) enter(next step) {
	s.field = append(s.field, next)
	for i := range s.suspects {
		switch suspect := &s.suspects[i]; {
		case suspect.matched, !suspect.mayEndIn(&next):
		case suspect.names(s.field):
			suspect.matched = true
		case suspect.inside == 0 && suspect.exposed == nil && suspect.resembles(s.field):
			suspect.inside = len(s.field)
		}
	}
}

func (s *search) leave() {
	for i := range s.suspects {
		if s.suspects[i].inside == len(s.field) {
			s.suspects[i].inside = 0
		}
	}
	s.own.leave(s.field)
	s.intended.leave(s.field)
	s.field = s.field[:len(s.field)-1]
}

func (s *search) scalar(value []byte) {
	if value[0] == 'n' || bytes.Equal(value, []byte(`"***"`)) {
		return
	}
	for i := range s.suspects {
		if suspect := &s.suspects[i]; suspect.inside > 0 && suspect.exposed == nil && s.own.at(s.field).action == keep {
			suspect.exposed = display(s.field[:suspect.inside])
		}
	}
	if s.intended.selectors != nil && s.exposed == nil {
		// If a path continues into a scalar, the field may be in it in another form.
		if intended := s.intended.at(s.field); (intended.action != keep || len(intended.below) > 0) && s.own.at(s.field).action == keep {
			s.exposed = display(s.field)
		}
	}
}

// scopes computes the scopes along a path only when they are needed.
type scopes struct {
	selectors []selector
	known     []scope // by depth
}

// at returns the scope of a field, or of the hidden value that contains it.
func (s *scopes) at(field []step) *scope {
	if len(s.known) == 0 {
		s.known = append(s.known, rootScope(s.selectors))
	}
	for len(s.known) <= len(field) && s.known[len(s.known)-1].action == keep {
		next := field[len(s.known)-1]
		s.known = append(s.known, s.known[len(s.known)-1].child(next.name, next.index))
	}
	return &s.known[len(s.known)-1]
}

func (s *scopes) leave(field []step) { s.known = s.known[:min(len(s.known), len(field))] }
