package avrojson

import (
	"encoding/binary"
	"slices"

	"github.com/postrider/postrider/internal/base/jsonpath"
)

// choice is the branch of a union that a value takes.
type choice struct {
	branch   int
	wrapped  bool // The value names the branch, as in {"string": "a"}.
	fit      fit
	rival    *node // another record that fits as well
	mismatch *Mismatch
}

// choiceKey identifies a value by its place in memory.
type choiceKey struct {
	union *node
	value *byte
}

func (e *encoder) union(n *node, v jsonpath.Value) (fit, *Mismatch) {
	c, obvious := obviousChoice(n, v)
	if !obvious {
		// An ambiguous value still fits. If it failed a trial, an outer union would silently take another branch.
		if c = e.rememberedChoice(n, v); c.mismatch != nil || e.inTrial {
			return c.fit, c.mismatch
		}
	}
	branch := n.branches[c.branch]
	if c.rival != nil {
		m := e.mismatch(`fits both %s and %s, and the event type does not decide; wrap it, as in {%q: …}`, branch, c.rival, branch.name)
		m.Ambiguous = true
		return unfit, m
	}
	if c.wrapped {
		_, v = unwrap(n, v)
	} else if !obvious && !e.inDefault {
		e.checkEventType(n, branch, v)
	}
	e.Data = binary.AppendVarint(e.Data, int64(c.branch))
	return e.value(branch, v)
}

// obviousChoice handles null and optional values, which are most unions, without trials.
func obviousChoice(n *node, v jsonpath.Value) (_ choice, ok bool) {
	null := slices.IndexFunc(n.branches, func(b *node) bool { return b.kind == "null" })
	if null < 0 || v[0] == 'n' {
		return choice{branch: null}, null >= 0
	}
	wrapper, _ := unwrap(n, v)
	return choice{branch: 1 - null}, len(n.branches) == 2 && wrapper < 0
}

// rememberedChoice decides once for each object or array. Otherwise every trial of an outer union would repeat the
// trials of the inner ones, and the work would double with each level.
func (e *encoder) rememberedChoice(n *node, v jsonpath.Value) choice {
	key := choiceKey{n, &v[0]}
	c, known := e.choices[key]
	if known {
		return c
	}
	if c = e.choose(n, v); e.inTrial && isContainer(v) {
		if e.choices == nil {
			e.choices = map[choiceKey]choice{}
		}
		e.choices[key] = c
		e.document.steps += trialSteps
	}
	return c
}

func (e *encoder) choose(n *node, v jsonpath.Value) choice {
	plain := e.choosePlain(n, v)
	i, inner := unwrap(n, v)
	// What looks like a wrapper may be a record whose only field is named like a type.
	if i < 0 || e.inDefault || plain.mismatch == nil && n.branches[plain.branch].kind == "record" {
		return plain
	}
	wrapped := choice{branch: i, wrapped: true}
	wrapped.fit, wrapped.mismatch = e.try(n.branches[i], inner)
	if plain.mismatch == nil && (wrapped.mismatch != nil || n.branches[i].kind == "null") {
		return plain
	}
	return wrapped
}

// choosePlain takes the record that the event type names, or else the branch that fits best.
func (e *encoder) choosePlain(n *node, v jsonpath.Value) choice {
	named := e.bestBranch(n, v, true, rounded)
	if named.fit != unfit {
		return named
	}
	c := e.bestBranch(n, v, false, rounded)
	switch {
	case c.fit != unfit && c.rival == nil:
	case named.mismatch != nil:
		return named
	case c.fit == unfit && c.mismatch == nil:
		c.mismatch = e.wrongType(n, v)
	}
	return c
}

// bestBranch tries the branches that the event type names, or the others. If none fits, it returns the mismatch that
// lies deepest inside the value, if any. A branch that fits worse than worst counts only if no other fits.
func (e *encoder) bestBranch(n *node, v jsonpath.Value, named bool, worst fit) choice {
	best, deepest := choice{fit: unfit}, len(e.path)
	record := -1 // the first that fits
	passedOver := false
	for i, branch := range n.branches {
		if named != (!e.inDefault && e.types.names(branch)) || branch.kind == "null" {
			continue
		}
		result, m := e.try(branch, v)
		switch {
		case m != nil && best.fit == unfit && len(m.path) > deepest:
			best.mismatch, deepest = m, len(m.path)
		case m != nil:
		case e.inDefault: // A default belongs to the first branch that takes it.
			return choice{branch: i}
		case result > worst:
			passedOver = true
			continue
		case branch.kind == "record" && record >= 0 && result >= coarse:
			return choice{branch: record, rival: branch, fit: result}
		case branch.kind == "record" && record >= 0:
			return choice{branch: record, rival: branch}
		case record < 0 && result < best.fit: // A map never displaces a record, which says more about an object.
			best = choice{branch: i, fit: result}
		}
		if m == nil && branch.kind == "record" {
			record = i
		}
	}
	if passedOver && best.fit == unfit {
		return e.bestBranch(n, v, named, coarser)
	}
	return best
}

func (e *encoder) try(n *node, v jsonpath.Value) (fit, *Mismatch) {
	defer func(size int, outer bool) { e.Data, e.inTrial = e.Data[:size], outer }(len(e.Data), e.inTrial)
	e.inTrial = true
	e.document.steps += trialSteps
	return e.value(n, v)
}

// unwrap returns the branch that an object's only member is named after, and that member. Otherwise the branch is -1.
func unwrap(union *node, v jsonpath.Value) (branch int, inner jsonpath.Value) {
	if v[0] != '{' {
		return -1, nil
	}
	var tag string
	for name, member := range v.Children() {
		if inner != nil {
			return -1, nil
		}
		tag, inner = string(name), member
	}
	branch, matches := -1, 0
	for i, b := range union.branches {
		switch {
		case tag == "":
		case tag == b.name:
			return i, inner
		case tag == shortName(b.name), b.logical != "" && tag == b.kind+"."+b.logical:
			branch, matches = i, matches+1
		}
	}
	if matches != 1 {
		return -1, nil
	}
	return branch, inner
}

// checkEventType keeps what Append must report about a branch that the event type does not name.
func (e *encoder) checkEventType(union, chosen *node, v jsonpath.Value) {
	if named := e.types.chose(union, chosen); named != nil && e.namedMismatch == nil {
		_, m := e.try(named, v)
		e.namedMismatch = e.mismatch("is not a valid %s, which the event type names: %v", named, m)
	}
	another := func(b *node) bool { return b != chosen && b.kind == "record" }
	if len(e.path) == 0 && e.types.named == nil && chosen.kind == "record" && slices.ContainsFunc(union.branches, another) {
		e.Unnamed = chosen.name
	}
}

// typeCheck notices an event that would be read as another type: a union offers the record that the event type names,
// but that record appears nowhere. An event may well contain others, such as the one that caused it.
type typeCheck struct {
	named             []*node
	bypassed, written bool
}

func (t *typeCheck) names(n *node) bool { return slices.Contains(t.named, n) }
func (t *typeCheck) wrote(n *node)      { t.written = t.written || t.names(n) }
func (t *typeCheck) wrong() bool        { return t.bypassed && !t.written }

// chose returns the named record that was passed over for another, if any.
func (t *typeCheck) chose(union, chosen *node) *node {
	i := slices.IndexFunc(union.branches, t.names)
	if i < 0 || chosen.kind != "record" || t.names(chosen) {
		return nil
	}
	t.bypassed = true
	return union.branches[i]
}
