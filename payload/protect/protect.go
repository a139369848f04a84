// Package protect removes, masks, hashes and encrypts fields of JSON payloads. The same rules run in
// the writer (outbox.Options.Transforms) or in the relay, and consumers decrypt with
// EncryptionKeys.Decrypt. docs/write/payloads.md describes key rotation, and docs/reference/payloads.md the format.
package protect

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"unicode/utf8"

	"github.com/postrider/postrider/internal/base/jsonpath"
	"github.com/postrider/postrider/internal/base/typename"
)

// Options configure a Protector.
type Options struct {
	Rules          []Rule
	EncryptionKeys *EncryptionKeys // required by rules that encrypt
	HashKey        *HashKey        // required by rules that hash
}

// Protector applies rules to payloads. It is safe for concurrent use.
type Protector struct {
	byType  map[string][][]selector // a list for each rule
	byFold  map[string][][]selector // the same by foldType
	common  []selector
	ruled   []*ruledType
	keys    *EncryptionKeys
	hashKey *HashKey

	plans   sync.Map // by event type
	planned atomic.Int64
}

// New compiles the rules and checks that they have the keys they need.
func New(options Options) (*Protector, error) {
	p := &Protector{byType: map[string][][]selector{}, byFold: map[string][][]selector{},
		keys: options.EncryptionKeys, hashKey: options.HashKey}
	for i, rule := range options.Rules {
		selectors, err := rule.compile()
		switch {
		case err != nil:
			return nil, fmt.Errorf("protection rule %d: %w", i+1, err)
		case len(rule.Encrypt) > 0 && p.keys == nil:
			return nil, fmt.Errorf("protection rule %d encrypts fields, but no encryption keys are set", i+1)
		case len(rule.Hash) > 0 && p.hashKey == nil:
			return nil, fmt.Errorf("protection rule %d hashes fields, but no hash key is set", i+1)
		case rule.EventType == everyType:
			p.common = append(p.common, selectors...)
		default:
			for _, name := range rule.EventTypes() {
				for _, spelling := range typename.Spellings(name) {
					p.byType[spelling] = append(p.byType[spelling], selectors)
				}
				p.byFold[foldType(name)] = append(p.byFold[foldType(name)], selectors)
				if !rule.Exact {
					p.addRuledType(name, selectors)
				}
			}
		}
	}
	return p, nil
}

// Apply returns the protected payload. Fields that no rule touches keep their bytes, and the same event
// and keys always give the same result. Tombstones (nil) and types without rules are returned unchanged.
//
// The payload must be UTF-8 JSON of at most 8 MiB and 128 levels, before and after. An error means that
// the event must not be published; it never quotes the payload's values. That includes an event with a field
// in clear that a rule nearly names: see [Rule].
func (p *Protector) Apply(eventID, eventType string, payload []byte) ([]byte, error) {
	plan := p.plan(eventType)
	if payload != nil && eventType == "" && len(p.byType) > 0 {
		return nil, errors.New(`the event has no type to select protection rules by; set its type, or use only rules for "*"`)
	}
	if payload == nil || len(plan.selectors)+len(plan.similar) == 0 {
		return payload, nil
	}
	root, err := readPayload(payload)
	if err != nil && len(plan.selectors) == 0 {
		return nil, similarTypeError(eventType, plan.similar[0], "its payload cannot be checked ("+err.Error()+")")
	} else if err != nil {
		return nil, err
	}
	w := rewriter{Protector: p, eventID: eventID, in: payload, out: make([]byte, 0, len(payload)+128)}
	w.copy(bytes.IndexByte(payload, root[0]))
	if err := w.value(rootScope(plan.selectors)); err != nil {
		return nil, err
	}
	if err := plan.checkNearMisses(eventType, root, w.applied[:w.distinct]); err != nil {
		return nil, err
	}
	w.copy(len(w.in))
	if err := jsonpath.CheckLimits(w.out); err != nil {
		return nil, fmt.Errorf("protected %w", err)
	}
	return w.out, nil
}

func readPayload(payload []byte) (jsonpath.Value, error) {
	if err := jsonpath.CheckLimits(payload); err != nil {
		return nil, err
	}
	root, err := jsonpath.Read(payload)
	if err != nil || !utf8.Valid(root) {
		return nil, errors.New("payload is not valid UTF-8 JSON, which protection rules require")
	}
	return root, nil
}

// Covers reports whether the rules can remove or change any part of the value at path, so that a copy
// of it in a key or header would bypass them. An invalid path counts as covered, and so does one that
// the rules of a similar type cover.
func (p *Protector) Covers(eventType, path string) bool {
	steps, err := jsonpath.Parse(rooted(path))
	if err != nil {
		return true
	}
	plan := p.plan(eventType)
	return covers(plan.selectors, steps) || slices.ContainsFunc(plan.similar, func(t *ruledType) bool { return covers(t.selectors, steps) })
}

func covers(selectors []selector, steps jsonpath.Path) bool {
	s := rootScope(selectors)
	for _, step := range steps {
		if s.action != keep {
			return true
		}
		if !step.IsIndex {
			step.Index = noIndex
		}
		s = s.child([]byte(step.Name), step.Index)
	}
	return s.action != keep || len(s.below) > 0
}
