package guarantees

import (
	"encoding/json"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

// test names a test or subtest, and its package's directory.
type test struct{ dir, name string }

// defaultTierLogs returns the go test -json logs that dev/test names after a run of the default tier.
func defaultTierLogs(t *testing.T) fs.FS {
	t.Helper()
	dir := os.Getenv("POSTRIDER_TEST_LOGS")
	if dir == "" {
		t.Skip("POSTRIDER_TEST_LOGS is not set; dev/test runs this check last")
	}
	return os.DirFS(dir)
}

// testsThatRan returns the innermost tests that were not skipped. Their parents do not count, because go test
// reports a test as passed even if all of its subtests were skipped.
func testsThatRan(t *testing.T, logs fs.FS) (ran []test) {
	t.Helper()
	files, err := fs.Glob(logs, "*.json")
	require.NoError(t, err)
	parents := map[test]bool{}
	for _, file := range files {
		text, err := fs.ReadFile(logs, file)
		require.NoError(t, err)
		for line := range strings.Lines(string(text)) {
			var event struct{ Action, Package, Test string }
			require.NoError(t, json.Unmarshal([]byte(line), &event), file)
			if event.Test == "" {
				continue
			}
			dir := strings.TrimPrefix(event.Package, "github.com/postrider/postrider/")
			for name := path.Dir(event.Test); name != "."; name = path.Dir(name) {
				parents[test{dir, name}] = true
			}
			if event.Action == "pass" || event.Action == "fail" {
				ran = append(ran, test{dir, event.Test})
			}
		}
	}
	return slices.DeleteFunc(ran, func(t test) bool { return parents[t] })
}

// untested returns the rows of the map of which no test ran.
func untested(tests string, ran []test) (rows []string) {
	for _, row := range rowsOf(tests) {
		if !slices.ContainsFunc(row.tests, func(name string) bool {
			function, conformanceCase, _ := strings.Cut(strings.ReplaceAll(name, " ", "_"), "/")
			return slices.ContainsFunc(ran, func(t test) bool {
				parts := strings.Split(t.name, "/")
				return parts[0] == function && (conformanceCase == "" || slices.Contains(parts, conformanceCase))
			})
		}) {
			rows = append(rows, row.start)
		}
	}
	return rows
}

// unmatched returns the patterns of dev/selection.txt that select no test that ran, as happens after a rename.
func unmatched(selection string, ran []test) (patterns []string) {
	var dir, rule string
	for line := range strings.Lines(selection) {
		switch words := strings.Fields(line); {
		case len(words) == 0 || words[0][0] == '#':
		case line[0] != ' ':
			dir, rule = words[0], words[len(words)-1]
		case rule == "only":
			for _, choice := range choices(words[0]) {
				pattern := regexp.MustCompile("^(" + strings.ReplaceAll(choice, "/", ")/(") + ")(/|$)")
				if !slices.ContainsFunc(ran, func(t test) bool { return t.dir == dir && pattern.MatchString(t.name) }) {
					patterns = append(patterns, dir+" "+choice)
				}
			}
		}
	}
	return patterns
}

var alternatives = regexp.MustCompile(`^(.*)\(([^()]*)\)(.*)$`)

// choices expands Test(A|B) into TestA and TestB, so that one cannot stand in for the other.
func choices(pattern string) (all []string) {
	m := alternatives.FindStringSubmatch(pattern)
	if m == nil {
		return []string{pattern}
	}
	for choice := range strings.SplitSeq(m[2], "|") {
		all = append(all, choices(m[1]+choice+m[3])...)
	}
	return all
}

func TestGuarantees_EachWasTestedInTheDefaultTier(t *testing.T) {
	t.Parallel()
	ran := testsThatRan(t, defaultTierLogs(t))
	tests, err := os.ReadFile(mapFile)
	require.NoError(t, err)
	require.Empty(t, untested(string(tests), ran), "every test in these rows of GUARANTEES.md was skipped or left out; select one in dev/selection.txt")
}

func TestSelection_EachPatternRanATest(t *testing.T) {
	t.Parallel()
	ran := testsThatRan(t, defaultTierLogs(t))
	selection, err := os.ReadFile(filepath.Join(repository, "dev", "selection.txt"))
	require.NoError(t, err)
	require.Empty(t, unmatched(string(selection), ran), "these patterns of dev/selection.txt match no test, or only skipped ones")
}

// sampleRun has tests that passed, failed and were skipped, with and without subtests.
func sampleRun(t *testing.T) []test {
	var log strings.Builder
	for _, event := range []string{
		"pass TestPassed", "fail TestFailed", "skip TestSkipped",
		"skip TestHollow/mysql/lanes", "pass TestHollow",
		"skip TestSuite/mysql/a_case", "pass TestSuite/sqlite/a_case", "skip TestSuite/sqlite/another_case", "pass TestSuite",
	} {
		action, name, _ := strings.Cut(event, " ")
		log.WriteString(`{"Action": "` + action + `", "Package": "github.com/postrider/postrider/relay", "Test": "` + name + "\"}\n")
	}
	return testsThatRan(t, fstest.MapFS{"tests.json": {Data: []byte(log.String())}})
}

func TestGuarantees_SkippedTestsDoNotCount(t *testing.T) {
	t.Parallel()
	for tests, tested := range map[string]bool{
		"`TestPassed`":                true,
		"`TestFailed`":                true, // Its own stage reports the failure.
		"`TestSkipped`, `TestPassed`": true,
		"`TestSuite`":                 true,
		"`TestSuite/a case`":          true,
		"`TestSkipped`":               false,
		"`TestLeftOut`":               false,
		"`TestPass`":                  false,
		"`TestHollow`":                false,
		"`TestSuite/another case`":    false,
	} {
		require.Equal(t, tested, len(untested("| It holds | "+tests+" |\n", sampleRun(t))) == 0, tests)
	}
}

func TestSelection_StalePatternsAreFound(t *testing.T) {
	t.Parallel()
	const selection = `# A comment.
relay only
    Test(Passed|Renamed)
    TestSuite/sqlite
    TestSuite/mysql
    TestPass

schema except
    TestSlow
outbox only
    TestPassed
`
	require.Equal(t, []string{"relay TestRenamed", "relay TestSuite/mysql", "relay TestPass", "outbox TestPassed"}, unmatched(selection, sampleRun(t)))
}
