package protect

import (
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/similar"
)

// Event types come from rows, so the plans that are remembered are limited.
const (
	maxPlans       = 4096
	maxPlannedType = 256
)

// plan is what the rules say about one event type.
type plan struct {
	selectors []selector
	spelled   []spelledPath // the paths of selectors that could be misspelled
	similar   []*ruledType  // empty if the type has rules of its own
}

// ruledType is a type that rules name, with the selectors of those that are not exact.
type ruledType struct {
	name      string
	folded    similar.Type
	selectors []selector
	spelled   []spelledPath
}

func (p *Protector) addRuledType(name string, selectors []selector) {
	i := slices.IndexFunc(p.ruled, func(t *ruledType) bool { return t.name == name })
	if i < 0 {
		i, p.ruled = len(p.ruled), append(p.ruled, &ruledType{name: name, folded: similar.FoldType(name)})
	}
	t := p.ruled[i]
	t.selectors, t.spelled = append(t.selectors, selectors...), append(t.spelled, spelledPaths(selectors)...)
}

func (p *Protector) plan(eventType string) *plan {
	if known, ok := p.plans.Load(eventType); ok {
		return known.(*plan)
	}
	rules, ok := p.byType[eventType]
	if !ok {
		rules = p.byFold[foldType(eventType)]
	}
	made := &plan{selectors: append(slices.Concat(rules...), p.common...)}
	made.spelled = spelledPaths(made.selectors)
	if len(rules) == 0 && len(p.ruled) > 0 {
		folded := similar.FoldType(eventType)
		for _, t := range p.ruled {
			if t.folded.Resembles(folded) {
				made.similar = append(made.similar, t)
			}
		}
	}
	if len(eventType) <= maxPlannedType && p.planned.Add(1) <= maxPlans {
		p.plans.Store(strings.Clone(eventType), made)
	}
	return made
}
