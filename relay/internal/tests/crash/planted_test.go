//go:build unix

package crash

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/mutation"
	"github.com/postrider/postrider/relay/internal/tests/relaytest"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
)

// planted is a bug that the tests of this package must see: a change of the product's source, compiled
// by an overlay, so that the tree itself stays as it is.
type planted struct {
	name    string
	changes []change
	seenBy  string // the tests to run, as for go test -run
}

// change is a relaytest.Change, in files told from relay/.
type change struct{ File, Old, New string }

var plantedBugs = []planted{
	{"mark before ack", []change{{"internal/engine/send.go", "s.sink.Write(ctx, b.recs, b.report)", `recs := append([]event.Record(nil), b.recs...)
		for i := range recs {
			b.report(i, event.Result{Receipt: event.Receipt{Topic: recs[i].Topic}})
		}
		s.sink.Write(ctx, recs, func(int, event.Result) {})`}},
		"TestKill_AfterReading/postgres-single"},
	{"mark when it was handed over", []change{
		{"internal/engine/send_batch.go", "for _, e := range b.events {", "for i, e := range b.events {"},
		{"internal/engine/send_batch.go", "b.sender.gate.BlockLate(&e.order)", "b.outs = append(b.outs, b.sender.handleAck(e, event.Result{Receipt: event.Receipt{Topic: b.topics[i]}}, b.started))\n\t\t\tb.events[i] = nil"}},
		"TestCase_P08_OutageCostsNothing/postgres"},
	{"retry of only the failed record of a key", []change{
		{"internal/engine/gate/send.go", "return len(k.blockers) > 0 && k.blockers[0].row == e.Row && k.blockers[0].reason != awaitingAck", "return true"},
		{"internal/engine/read_blockers.go", "(s.Skip), p.blocked,", "(s.Skip), nil,"}},
		"TestCase_O01"},
	{"mark without the claim's condition, PostgreSQL", []change{
		{"internal/source/postgres/mark_texts.go", `same := fmt.Sprintf("(%s = CASE o.f`, `same := fmt.Sprintf("(TRUE OR (%s = CASE o.f`},
		{"internal/source/postgres/mark_texts.go", `AND (o.tries < 0 OR %s = o.tries)"`, `AND (o.tries < 0 OR %s = o.tries))"`}},
		"TestCase_C08.*/postgres"},
	{"mark without the claim's condition, MySQL", []change{{"internal/source/mysql/marks.go", "if len(where) == 0 {", "if true || len(where) == 0 {"}},
		"TestCase_C08.*/mysql"},
	{"cursor by the largest id", []change{{"internal/source/postgres/pgscan/tracker.go",
		"if len(holders) == 0 || len(ids) == 0 {", "if true || len(holders) == 0 || len(ids) == 0 {"}},
		"TestCase_P08_OutageCostsNothing/postgres"},
	{"no order in what is read", []change{
		{"internal/engine/read_poller.go", "\tp.gate.Admit(views)\n", "\trand.Shuffle(len(evs), func(i, j int) { evs[i], evs[j], views[i], views[j] = evs[j], evs[i], views[j], views[i] })\n\tp.gate.Admit(views)\n"},
		{"internal/engine/read_poller.go", "\t\"log/slog\"\n", "\t\"log/slog\"\n\t\"math/rand/v2\"\n"}},
		"TestKill_AfterReading/postgres-single"},
	{"a claim is forgotten when the end comes", []change{{"internal/engine/read.go", "if r.o.Claim != event.ClaimRows {", "if true || r.o.Claim != event.ClaimRows {"}},
		"TestCase_C09_TermInTheClaim/postgres"}, // MySQL's driver does not cancel a COMMIT
	{"what a take-over finds sent is not marked", []change{{"internal/engine/lanes_takeover.go", "n, err := w.markSent(ctx, lanes[i].Lane, lanes[i].Sent)", "n, err := w.markSent(ctx, lanes[i].Lane, nil)"}},
		"TestMatrix/postgres/exactly-once/kill/ended"},
	{"open transactions of the dead stay open", []change{{"internal/kafka/control/fence.go",
		`if run == "" || run == t.Run {`, `if true || run == "" || run == t.Run {`}},
		"TestMatrix/postgres/exactly-once/kill/before_the_end"},
	{"sessions may stand still inside a mark, MySQL", []change{{"internal/source/mysql/session.go",
		`"wait_timeout":             strconv.Itoa(int(quietFor.Seconds())),`, ""}},
		"TestMatrix/mysql/exactly-once/freeze/in_the_mark"},
	{"an outage counts as an attempt", []change{
		{"internal/engine/send_outcome.go", "outage := f.Class == event.ClassUnavailable || f.Class == event.ClassRelay", "outage := false"},
		{"internal/engine/send_outcome.go", "if f.Class != event.ClassRetriable && f.Class != event.ClassPermanent {", "if f.Class == event.ClassHeld {"}},
		"TestCase_P08_OutageCostsNothing/postgres"},
}

// TestPlantedBugs plants one bug after the other and runs the tests that must see it:
//
//	POSTRIDER_PLANTED=1         all of them; or a part of a name
//	POSTRIDER_PLANTED_RUN=NAME  run these tests instead, such as TestChaos
func TestPlantedBugs(t *testing.T) {
	which := os.Getenv("POSTRIDER_PLANTED")
	if which == "" {
		t.Skip("set POSTRIDER_PLANTED=1 to plant bugs in the relay and see them found (takes minutes)")
	}
	self, err := os.Executable()
	require.NoError(t, err)
	for _, bug := range plantedBugs {
		if which != "1" && !strings.Contains(bug.name, which) {
			continue
		}
		t.Run(bug.name, func(t *testing.T) {
			mustFail(t, self, cmp.Or(os.Getenv("POSTRIDER_PLANTED_RUN"), bug.seenBy), "POSTRIDER_CRASH_BINARY="+bug.build(t))
		})
	}
}

// mustFail runs tests that must see a bug.
func mustFail(t *testing.T, bin, tests string, env ...string) {
	t.Helper()
	for _, variable := range []string{kafkaVariable, postgres.variable, mysqlServer.variable, mariadb.variable} {
		testdb.Required(t, variable) // a failure for lack of a server must not count
	}
	env = append(env, "POSTRIDER_PLANTED=", "POSTRIDER_TEST_TIER=full")
	out, caught, err := mutation.Run(t.Context(), 15*time.Minute, env, bin, "-test.run", tests, "-test.v")
	require.NoError(t, err)
	if !caught {
		t.Errorf("nothing sees it:\n%s", out)
		return
	}
	t.Logf("seen:\n%s", findings(out))
}

// findings are the lines that tell what was seen.
func findings(out string) string {
	var said []string
	for line := range strings.Lines(out) {
		trimmed := strings.TrimSpace(line)
		if strings.HasPrefix(trimmed, "--- FAIL") || strings.HasPrefix(trimmed, "P") && strings.Contains(trimmed, ": ") ||
			strings.Contains(trimmed, "_test.go:") && !strings.Contains(trimmed, "Error Trace") {
			said = append(said, line)
		}
	}
	return strings.Join(said[:min(12, len(said))], "")
}

// TestPlantedBugs_FitTheSource: a planted bug that no longer fits the source proves nothing, so each text
// that one replaces stands exactly once.
func TestPlantedBugs_FitTheSource(t *testing.T) {
	t.Parallel()
	for _, bug := range slices.Concat(plantedBugs, chainBugs) {
		relaytest.FitsTheSource(t, filepath.Join(root(), "relay"), bug.changes)
	}
}

// build compiles the relay with the bug in it.
func (b planted) build(t *testing.T) string {
	t.Helper()
	return b.compile(t, "build", "./cmd/postrider")
}

// compile is go COMMAND for a package of relay/, with the bug in what is compiled.
func (b planted) compile(t *testing.T, command ...string) string {
	t.Helper()
	source, out := filepath.Join(root(), "relay"), filepath.Join(t.TempDir(), "planted")
	last := len(command) - 1
	args := append(slices.Clone(command[:last]), "-overlay", relaytest.Overlay(t, source, b.changes), "-o", out, command[last])
	cmd := exec.Command("go", args...)
	cmd.Dir = source
	said, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", said)
	return out
}
