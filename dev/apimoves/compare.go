package main

import (
	"fmt"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// typeChange matches apidiff's finding that an exported name, field or method has another type.
var typeChange = regexp.MustCompile(`^- \S+: changed from (.+) to (.+)$`)

// review returns the incompatible changes, given apidiff's findings.
func review(before, after api, findings string, stopAtAccessors bool) (changes []string) {
	for line := range strings.Lines(findings) {
		if line = strings.TrimSpace(line); line != "" && !mayBeMove(line) {
			changes = append(changes, line)
		}
	}
	c := comparison{after: after, moved: map[string]string{}, seen: map[visit]bool{}, stopAtAccessors: stopAtAccessors}
	for _, path := range slices.Sorted(maps.Keys(before)) {
		for _, name := range before[path].Scope().Names() {
			// apidiff reports what was removed.
			if old, current := before.lookup(path, name), after.lookup(path, name); old.Exported() && current != nil {
				c.declaration(before[path].Name()+"."+name, old, current)
			}
		}
	}
	return append(changes, c.changes...)
}

// mayBeMove reports whether the finding is a change of type that involves another package. apidiff prints an alias
// under its own name, so both sides may read the same.
func mayBeMove(finding string) bool {
	m := typeChange.FindStringSubmatch(finding)
	return m != nil && (m[1] == m[2] || strings.Contains(m[1]+m[2], "/"))
}

func (a api) lookup(path, name string) types.Object {
	if a[path] == nil {
		return nil
	}
	return a[path].Scope().Lookup(name)
}

// comparison walks both versions of an API together. Types are identified by name, because each package is decoded
// with its own copy of the types that it imports.
type comparison struct {
	after   api
	moved   map[string]string // the new name of each type that programs cannot name
	seen    map[visit]bool
	changes []string

	stopAtAccessors bool
	signatureOnly   bool // The walk is in the signature of an accessor at which it stops.
}

// visit is a type, and whether programs supply its values instead of only receiving them.
type visit struct {
	name     string
	supplied bool
}

func (c *comparison) report(where, format string, args ...any) {
	c.changes = append(c.changes, "- "+where+": "+fmt.Sprintf(format, args...))
}

func (c *comparison) declaration(where string, old, current types.Object) {
	_, isType := old.(*types.TypeName)
	_, isVar := old.(*types.Var)
	if o, ok := old.(*types.Const); ok {
		if n, ok := current.(*types.Const); ok && o.Val().ExactString() != n.Val().ExactString() {
			c.report(where, "value changed from %s to %s", o.Val(), n.Val())
		}
	}
	c.object(where, old, current, isType || isVar)
	o, wasNamed := old.Type().(*types.Named)
	if n, ok := types.Unalias(current.Type()).(*types.Named); isType && wasNamed && ok {
		c.members(where, o, n, true)
	}
}

// accessors names the functions and methods that the relay module exports only for its own use.
var accessors = []string{"TableAccess", "LogAccess", "OpenLogTable", "SQL", "Dialect", "Preflight"}

func isAccessor(o types.Object) bool {
	_, isFunc := o.(*types.Func)
	return isFunc && slices.Contains(accessors, o.Name()) && strings.Contains(o.Pkg().Path(), "/relay/")
}

// object compares the types of a declaration or a method.
func (c *comparison) object(where string, old, current types.Object, supplied bool) {
	c.signatureOnly = c.stopAtAccessors && isAccessor(old)
	c.check(where, old.Type(), current.Type(), supplied)
	c.signatureOnly = false
}

func (c *comparison) check(where string, old, current types.Type, supplied bool) {
	if !c.same(where, old, current, supplied) {
		c.report(where, "changed from %s to %s", old, current)
	}
}

// same reports whether the types are identical apart from moves.
func (c *comparison) same(where string, old, current types.Type, supplied bool) bool {
	old, current = types.Unalias(old), types.Unalias(current)
	switch o := old.(type) {
	case *types.Named:
		n, ok := current.(*types.Named)
		return ok && c.sameNamed(where, o, n, supplied)
	case *types.Pointer:
		n, ok := current.(*types.Pointer)
		return ok && c.same(where, o.Elem(), n.Elem(), supplied)
	case *types.Slice:
		n, ok := current.(*types.Slice)
		return ok && c.same(where, o.Elem(), n.Elem(), supplied)
	case *types.Array:
		n, ok := current.(*types.Array)
		return ok && o.Len() == n.Len() && c.same(where, o.Elem(), n.Elem(), supplied)
	case *types.Chan:
		n, ok := current.(*types.Chan)
		return ok && o.Dir() == n.Dir() && c.same(where, o.Elem(), n.Elem(), supplied)
	case *types.Map:
		n, ok := current.(*types.Map)
		return ok && c.same(where, o.Key(), n.Key(), supplied) && c.same(where, o.Elem(), n.Elem(), supplied)
	case *types.Signature:
		n, ok := current.(*types.Signature)
		return ok && o.Variadic() == n.Variadic() && sameConstraints(o.TypeParams(), n.TypeParams()) &&
			c.same(where, o.Params(), n.Params(), !supplied) && c.same(where, o.Results(), n.Results(), supplied)
	case *types.Tuple:
		n, ok := current.(*types.Tuple)
		return ok && slices.EqualFunc(slices.Collect(o.Variables()), slices.Collect(n.Variables()),
			func(a, b *types.Var) bool { return c.same(where, a.Type(), b.Type(), supplied) })
	case *types.Basic:
		n, ok := current.(*types.Basic)
		return ok && o.Kind() == n.Kind()
	case *types.TypeParam:
		n, ok := current.(*types.TypeParam)
		return ok && o.Index() == n.Index()
	}
	return types.Identical(old, current) || old.String() == current.String() // a struct or interface literal
}

func sameConstraints(old, current *types.TypeParamList) bool {
	return slices.EqualFunc(slices.Collect(old.TypeParams()), slices.Collect(current.TypeParams()),
		func(a, b *types.TypeParam) bool { return a.Constraint().String() == b.Constraint().String() })
}

func (c *comparison) sameNamed(where string, old, current *types.Named, supplied bool) bool {
	if !slices.EqualFunc(slices.Collect(old.TypeArgs().Types()), slices.Collect(current.TypeArgs().Types()),
		func(a, b types.Type) bool { return c.same(where, a, b, supplied) }) {
		return false
	}
	name, pkg := nameOf(old), old.Obj().Pkg()
	if pkg != nil && (isInternal(pkg.Path()) || !old.Obj().Exported()) {
		if c.moved[name] == "" {
			c.moved[name] = nameOf(current)
		}
		if c.moved[name] != nameOf(current) { // a result could no longer be passed on as an argument
			return false
		}
		if !c.signatureOnly {
			c.members(where+" -> "+old.Obj().Name(), old, current, supplied)
		}
		return true
	}
	if pkg != nil {
		if declared := c.after.lookup(pkg.Path(), old.Obj().Name()); declared != nil {
			target, ok := types.Unalias(declared.Type()).(*types.Named)
			return ok && nameOf(target) == nameOf(current)
		}
	}
	return name == nameOf(current)
}

func nameOf(t *types.Named) string {
	if t.Obj().Pkg() == nil {
		return t.Obj().Name()
	}
	return t.Obj().Pkg().Path() + "." + t.Obj().Name()
}

// members reports what programs can do with the old type but not with the current one.
func (c *comparison) members(where string, old, current *types.Named, supplied bool) {
	v := visit{nameOf(old), supplied}
	if c.seen[v] {
		return
	}
	c.seen[v] = true
	old, current = old.Origin(), current.Origin()
	if !sameConstraints(old.TypeParams(), current.TypeParams()) {
		c.report(where, "type parameters changed")
	}
	if types.Comparable(old) && !types.Comparable(current) {
		c.report(where, "no longer comparable")
	}
	switch o := old.Underlying().(type) {
	case *types.Struct:
		if _, ok := current.Underlying().(*types.Struct); !ok {
			c.report(where, "no longer a struct")
		}
		c.fields(where, old, current, supplied)
	case *types.Interface:
		n, ok := current.Underlying().(*types.Interface)
		sealed := slices.ContainsFunc(slices.Collect(o.Methods()), func(m *types.Func) bool { return !m.Exported() })
		if !ok || supplied && !sealed && n.NumMethods() > o.NumMethods() {
			c.report(where, "existing implementations no longer satisfy it")
		}
	default:
		c.check(where, o, current.Underlying(), supplied)
	}
	onValue, onPointer := types.NewMethodSet(old), types.NewMethodSet(types.NewPointer(old))
	for m := range onValue.Methods() {
		c.method(where, m.Obj(), current)
	}
	for m := range onPointer.Methods() {
		if onValue.Lookup(m.Obj().Pkg(), m.Obj().Name()) == nil {
			c.method(where, m.Obj(), types.NewPointer(current))
		}
	}
}

// alwaysNil lists the fields that no released function sets, so programs cannot have called their methods.
var alwaysNil = map[string]bool{"Admin.Mapped": true}

// fields compares the exported fields of a struct, including promoted ones.
func (c *comparison) fields(where string, old, current types.Type, supplied bool) {
	for _, f := range appendFields(nil, old) {
		if selected, _, _ := types.LookupFieldOrMethod(old, true, nil, f.Name()); !f.Exported() || selected != f {
			continue
		}
		found, _, _ := types.LookupFieldOrMethod(current, true, nil, f.Name())
		if n, ok := found.(*types.Var); ok {
			if named, ok := old.(*types.Named); ok && alwaysNil[named.Obj().Name()+"."+f.Name()] {
				continue
			}
			c.check(where+"."+f.Name(), f.Type(), n.Type(), supplied)
		} else {
			c.report(where+"."+f.Name(), "removed")
		}
	}
}

func appendFields(fields []*types.Var, t types.Type) []*types.Var {
	if pointer, ok := t.Underlying().(*types.Pointer); ok {
		t = pointer.Elem()
	}
	s, ok := t.Underlying().(*types.Struct)
	for i := 0; ok && i < s.NumFields(); i++ {
		if f := s.Field(i); !slices.Contains(fields, f) {
			if fields = append(fields, f); f.Embedded() {
				fields = appendFields(fields, f.Type())
			}
		}
	}
	return fields
}

func (c *comparison) method(where string, old types.Object, current types.Type) {
	if !old.Exported() {
		return
	}
	if m := types.NewMethodSet(current).Lookup(nil, old.Name()); m != nil {
		c.object(where+"."+old.Name(), old, m.Obj(), false)
	} else {
		c.report(where+"."+old.Name(), "removed")
	}
}
