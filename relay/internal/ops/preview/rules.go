package preview

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/typename"
	"github.com/postrider/postrider/payload/protect"
	"github.com/postrider/postrider/relay/internal/event"
)

// ruleUse finds the event types and paths of a field rule that no event has, which are probably misspelled.
type ruleUse struct {
	types   []string // see protect.Rule.EventTypes
	unseen  map[string]bool
	applied bool
	// unmatched holds a rule for each path that no event has had so far. It drops the field, and so changes any
	// payload that has it.
	unmatched map[string]*protect.Protector
}

func newRuleUse(rule protect.Rule) *ruleUse {
	u := &ruleUse{types: rule.EventTypes(), unseen: map[string]bool{}, unmatched: map[string]*protect.Protector{}}
	for _, name := range u.types[min(1, len(u.types)-1):] {
		u.unseen[name] = true
	}
	for _, path := range slices.Concat(rule.Keep, rule.Drop, rule.Mask, rule.Hash, rule.Encrypt) {
		// This fails only for $, which every payload has.
		if p, err := protect.New(protect.Options{Rules: []protect.Rule{{EventType: "*", Drop: []string{path}, Exact: true}}}); err == nil {
			u.unmatched[path] = p
		}
	}
	return u
}

func (p *previewer) matchRules(e *event.Event) {
	named := slices.ContainsFunc(p.rules, func(u *ruleUse) bool { return slices.Contains(u.types, e.Type) })
	for _, u := range p.rules {
		u.add(e, named)
	}
}

// add ignores the case of the event's type unless some rule has named it exactly, as the rules do.
func (u *ruleUse) add(e *event.Event, named bool) {
	same := func(name string) bool {
		return name == "*" || slices.Contains(typename.Spellings(name), e.Type) ||
			!named && strings.EqualFold(name, strings.TrimSpace(e.Type))
	}
	if !slices.ContainsFunc(u.types, same) {
		return
	}
	maps.DeleteFunc(u.unseen, func(name string, _ bool) bool { return same(name) || same(u.types[0]) })
	u.applied = u.applied || e.Payload != nil
	maps.DeleteFunc(u.unmatched, func(_ string, p *protect.Protector) bool {
		out, err := p.Apply(e.ID, e.Type, e.Payload)
		return err == nil && !bytes.Equal(out, e.Payload)
	})
}

func (p *previewer) noteUnusedRules() {
	unseen := map[string]bool{}
	for _, u := range p.rules {
		maps.Copy(unseen, u.unseen)
	}
	if len(unseen) > 0 {
		p.note(diagnosis.Say(fmt.Sprintf("no previewed event matches protect.rules for %q; check the spelling", slices.Sorted(maps.Keys(unseen)))))
	}
	for i, u := range p.rules {
		if u.applied && len(u.unmatched) > 0 {
			p.note(diagnosis.Say(fmt.Sprintf("protect.rules[%d]: no previewed event has the fields %q; check the spelling", i, slices.Sorted(maps.Keys(u.unmatched)))))
		}
	}
}
