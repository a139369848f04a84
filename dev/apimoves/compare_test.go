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

// build type-checks pairs of a path and a source, and returns the last package.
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
	last := pairs[len(pairs)-2]
	return api{last: all[last]}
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
		got := strings.Join(review(before, after, "- ./p.New: changed from func(Rule) to func(Rule)\n", false), "\n")
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%q to %q: got %q, want %q", c.from, c.to, got, c.want)
		}
	}
}

func TestReview_ComparesWhatIsBehindAccessorsOnlyUpToTheFreeze(t *testing.T) {
	t.Parallel()
	const (
		hidden = `package q
			type Driver interface { Plan() Plan; Lock() Lock }
			type Plan struct { Steps int }
			type Access struct { Slot string }
			type LogTable struct { Columns int }
			type Admin struct { Engine string }
			type Syntax interface { Quote() }
			type Report struct { Notes int }
			type Lock struct { Holder string }
			type Options struct { Timeout int }
			type Flavor struct { Version int }
			type Store struct{}
			func (Store) SQL() *Admin { return nil }
			func (Store) Dialect() Syntax { return nil }`
		public = `package p; import "m/relay/internal/q"
			type store = q.Store
			type Store struct { *store }
			type Group struct { Dialect q.Flavor }
			type Tuning = q.Options
			func (Group) Preflight(*q.Report) {}
			func TableAccess(Tuning) q.Driver { return nil }
			func LogAccess(url string) (*q.Access, *q.Lock) { return nil, nil }
			func OpenLogTable() *q.LogTable { return nil }
			func Take() *q.Lock { return nil }`
	)
	for _, c := range []struct {
		from, to, want string
		alwaysAPI      bool
	}{
		{"Steps", "steps", "Plan.Steps: removed", false},
		{"Slot", "slot", "Access.Slot: removed", false},
		{"Columns int", "Columns string", "LogTable.Columns: changed", false},
		{"Engine", "engine", "Admin.Engine: removed", false},
		{"Quote()", "Quote(int)", "Syntax.Quote: changed", false},
		{"Notes", "notes", "Report.Notes: removed", false},
		{"Holder", "holder", "Lock.Holder: removed", true},       // Take returns it too.
		{"Timeout", "timeout", "Options.Timeout: removed", true}, // It has a public alias.
		{"Version", "version", "Flavor.Version: removed", true},  // A field is no accessor.
		{"url string", "url []byte", "p.LogAccess: changed", true},
		{"SQL()", "sql()", "Store.SQL: removed", true},
	} {
		check := func(module string, stop, reported bool) {
			version := func(edits ...string) api {
				edit := strings.NewReplacer(append(edits, "m/relay", module)...).Replace
				return build(t, module+"/internal/q", edit(hidden), module+"/p", edit(public))
			}
			got := strings.Join(review(version(), version(c.from, c.to), "", stop), "\n")
			if reported && !strings.Contains(got, c.want) || !reported && got != "" {
				t.Errorf("%q to %q in %s, stopping at accessors: %t: got %q", c.from, c.to, module, stop, got)
			}
		}
		check("m/relay", false, true)
		check("m/relay", true, c.alwaysAPI)
		check("m/payload", true, true)
	}
}

func TestReview_KeepsOtherFindings(t *testing.T) {
	t.Parallel()
	findings := []string{"- ./p.Take: removed", "- package m/q: removed", "- ./p.Max: changed from const to var", "apidiff failed"}
	if got := review(nil, nil, strings.Join(findings, "\n"), false); !slices.Equal(got, findings) {
		t.Errorf("got %q", got)
	}
}
