package guarantees

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// known are the names that a page may rely on: tests, and cases of the conformance suites.
type known struct{ tests, cases map[string]bool }

var (
	testName = regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	caseName = regexp.MustCompile(`name: "([^"]+)"`)
	quoted   = regexp.MustCompile("`(Test[^`]*)`")
)

const (
	repository = "../../../.."
	mapFile    = "../GUARANTEES.md"
)

// knownNames looks through the whole checkout, behind build tags too.
func knownNames(t *testing.T) known {
	t.Helper()
	k := known{tests: map[string]bool{}, cases: map[string]bool{}}
	err := filepath.WalkDir(repository, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := d.Name()
		if d.IsDir() && path != repository && (name == "testdata" || len(name) > 1 && strings.HasPrefix(name, ".")) {
			return filepath.SkipDir
		}
		suite := filepath.Base(filepath.Dir(path)) == "relaytest"
		if !strings.HasSuffix(name, ".go") || !suite && !strings.HasSuffix(name, "_test.go") {
			return nil
		}
		source, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		for _, m := range testName.FindAllSubmatch(source, -1) {
			k.tests[string(m[1])] = true
		}
		if suite {
			for _, m := range caseName.FindAllSubmatch(source, -1) {
				k.cases[string(m[1])] = true
			}
		}
		return nil
	})
	require.NoError(t, err)
	return k
}

var (
	listItem = regexp.MustCompile(`(?m)^- (.+(?:\n  .+)*)`)
	linkText = regexp.MustCompile(`\[([^]]*)\]\([^)]*\)`)
	mapRow   = regexp.MustCompile(`(?m)^\| (.+) \| (.*) \|$`)
	// These sections list limits rather than promises.
	limits = regexp.MustCompile(`(?s)#+ (The cost of order|What is not guaranteed)\n.*?(\n## |$)`)
)

// row is a line of the map: the first words of a guarantee, and its tests.
type row struct {
	start string
	tests []string
}

func rowsOf(tests string) (rows []row) {
	for _, m := range mapRow.FindAllStringSubmatch(tests, -1) {
		if m[2] == "Tests" {
			continue
		}
		r := row{start: m[1]}
		for _, name := range quoted.FindAllStringSubmatch(m[2], -1) {
			r.tests = append(r.tests, name[1])
		}
		rows = append(rows, r)
	}
	return rows
}

// problems compares the page of guarantees with the map of their tests.
func problems(page, tests string, k known) (found []string) {
	var unmapped []string
	for _, m := range listItem.FindAllStringSubmatch(limits.ReplaceAllString(page, ""), -1) {
		unmapped = append(unmapped, linkText.ReplaceAllString(strings.ReplaceAll(m[1], "\n  ", " "), "$1"))
	}
	for _, row := range rowsOf(tests) {
		start, names := row.start, row.tests
		if i := slices.IndexFunc(unmapped, func(promise string) bool { return strings.HasPrefix(promise, start) }); i >= 0 {
			unmapped = slices.Delete(unmapped, i, i+1)
		} else {
			found = append(found, "no guarantee begins with: "+start)
		}
		if len(names) == 0 {
			found = append(found, "no test is named for: "+start)
		}
		for _, name := range names {
			if test, of, sub := strings.Cut(name, "/"); !k.tests[test] || sub && !k.cases[of] {
				found = append(found, "there is no "+name)
			}
		}
	}
	for _, promise := range unmapped {
		found = append(found, "the map lacks: "+promise)
	}
	return found
}

// TestGuarantees checks that each promise of the manual has tests, and that they exist.
func TestGuarantees(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile(filepath.Join(repository, "docs", "reference", "guarantees.md"))
	require.NoError(t, err)
	tests, err := os.ReadFile(mapFile)
	require.NoError(t, err)
	require.Empty(t, problems(string(page), string(tests), knownNames(t)))
}

func TestGuarantees_GapsInTheMapAreFound(t *testing.T) {
	t.Parallel()
	k := known{map[string]bool{"TestA": true}, map[string]bool{"a case": true}}
	const page = "## P1\n\n- It [holds](a.md)\n  always.\n\n## What is not guaranteed\n\n- That.\n"
	const tests = "| Guarantee | Tests |\n|---|---|\n| It holds always | `TestA`, `TestA/a case` |\n"
	require.Empty(t, problems(page, tests, k))
	for change, want := range map[[2]string]string{
		{"`TestA`, `TestA/a case`", "-"}:    "no test is named",
		{"`TestA`", "`TestB`"}:              "there is no TestB",
		{"`TestA/a case`", "`TestA/other`"}: "there is no TestA/other",
		{"It holds", "It held"}:             "no guarantee begins with: It held",
		{"| It holds", "It holds"}:          "the map lacks: It holds always.",
	} {
		require.Contains(t, strings.Join(problems(page, strings.Replace(tests, change[0], change[1], 1), k), "\n"), want)
	}
}
