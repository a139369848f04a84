package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"
)

func (a api) Import(path string) (*types.Package, error) { return a[path], nil }

// build type-checks pairs of a path and a source, and returns the package m/p.
func build(t *testing.T, pairs ...string) api {
	t.Helper()
	all, fset := api{}, token.NewFileSet()
	for pair := range slices.Chunk(pairs, 2) {
		file, err := parser.ParseFile(fset, "", pair[1], 0)
		if err == nil {
			all[pair[0]], err = (&types.Config{Importer: all}).Check(pair[0], fset, []*ast.File{file}, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return api{"m/p": all["m/p"]}
}

func TestReview_AcceptsMovesButNoBreaks(t *testing.T) {
	t.Parallel()
	const (
		hidden = `package q
			type Lock struct { Name string; base }
			type base struct { ID int }
			func (*Lock) Release() error { return nil }
			func (Lock) Owner() Owner { return nil }
			type Owner interface { Alive() bool }
			type Hook interface { Run() }
			type Twin Lock`
		rule = `
			type Rule struct { Type string }
			func (Rule) Validate() error { return nil }
			type Mode int
			const Fast Mode = 1
			`
		functions = `
			func Take(n int) *q.Lock { return nil }
			func Use(*q.Lock, q.Hook) {}
			func New(Rule) {}`
		aliases = `package p; import (q "m/internal/db/q"; "n/r"); type Rule = r.Rule; type Mode = r.Mode; const Fast = r.Fast`
	)
	before := build(t, "m/internal/q", hidden, "m/p", `package p; import "m/internal/q"`+rule+functions)
	for _, c := range []struct{ from, to, want string }{
		{"", "", ""},
		{"Lock", "Lease", ""},
		{"Alive() bool", "Alive() bool; Since() int", ""},
		{"Type string", "Type string; Limit int", ""},
		{"Release", "Close", "Lock.Release: removed"},
		{"Name string", "Name int", "Lock.Name: changed"},
		{"ID int", "id int", "Lock.ID: removed"},
		{"(Lock) Owner", "(*Lock) Owner", "Lock.Owner: removed"},
		{"Alive() bool", "Alive() error", "Owner.Alive: changed"},
		{"Run()", "Run(); Stop()", "no longer satisfy"},
		{"n int", "n int64", "p.Take: changed"},
		{"Use(*q.Lock", "Use(*q.Twin", "p.Use: changed"},
		{"Type string", "Kind string", "Rule.Type: removed"},
		{"Type string", "Type string; Paths []string", "no longer comparable"},
		{"Validate()", "Validate(bool)", "Rule.Validate: changed"},
		{"New(Rule)", "New(Mode)", "p.New: changed"},
		{"Mode = 1", "Mode = 2", "p.Fast: value changed"},
	} {
		edit := strings.NewReplacer(c.from, c.to).Replace
		after := build(t, "m/internal/db/q", edit(hidden), "n/r", "package r"+edit(rule), "m/p", aliases+edit(functions))
		got := strings.Join(review(before, after, "- ./p.New: changed from func(Rule) to func(Rule)\n"), "\n")
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%q to %q: got %q, want %q", c.from, c.to, got, c.want)
		}
	}
}

func TestReview_KeepsOtherFindings(t *testing.T) {
	t.Parallel()
	findings := []string{"- ./p.Take: removed", "- package m/q: removed", "- ./p.Max: changed from const to var", "apidiff failed"}
	if got := review(nil, nil, strings.Join(findings, "\n")); !slices.Equal(got, findings) {
		t.Errorf("got %q", got)
	}
}
