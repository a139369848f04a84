//go:build synctests

package sim

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/mutation"
	"github.com/postrider/postrider/relay/relaytest"
)

// planted is a bug that the simulation must see: a change of the source, compiled by an overlay, so that the tree
// itself stays as it is.
type planted struct {
	name    string
	changes []change
}

// change is a relaytest.Change.
type change struct{ File, Old, New string }

var plantedBugs = []planted{
	{"mark before ack", []change{{"send.go", "s.sink.Write(ctx, b.recs, b.report)", `recs := append([]Record(nil), b.recs...)
		for i := range recs {
			b.report(i, Result{Receipt: Receipt{Topic: recs[i].Topic}})
		}
		s.sink.Write(ctx, recs, func(int, Result) {})`}}},
	{"no ORDER BY in the store", []change{{"sqlite/fetch.go", "WHERE rowid IN (%s) ORDER BY rowid\"", "WHERE rowid IN (%s) ORDER BY rowid * 7919 %% 13\""}}},
	{"retry of only the failed record of a key", []change{
		{"internal/engine/gate/send.go", "return len(k.blockers) > 0 && k.blockers[0].row == e.Row && k.blockers[0].reason != awaitingAck", "return true"},
		{"send.go", "!s.owner.owns(e) || !s.gate.MaySend(&e.order) ||", "!s.owner.owns(e) ||"}}},
	{"unknown commit taken for failed", []change{{"kafka/transaction.go", "there, known := x.b.t.resolve(ctx, x, err)", "there, known := false, true"}}},
	{"unknown commit taken for done", []change{{"kafka/transaction.go", "there, known := x.b.t.resolve(ctx, x, err)", "there, known := true, true"}}},
	{"fenced producer taken for a failed commit", []change{{"kafka/transaction.go", "	there, known := x.b.t.resolve(ctx, x, err)\n",
		"	there, known := false, true\n	if !errors.Is(err, kerr.ProducerFenced) && !errors.Is(err, kerr.InvalidProducerEpoch) && !errors.Is(err, kerr.InvalidTxnState) {\n		there, known = x.b.t.resolve(ctx, x, err)\n	}\n"}}},
	{"unknown commit not taken over before it is looked for", []change{{"kafka/transaction_unknown.go", "if err := t.takeOver(ctx, x.id); err != nil {", "if err := ctx.Err(); err != nil {"}}},
	{"client used again after a failed EndTxn", []change{{"kafka/transaction.go", "	x.slot.close()\n	there, known", "	there, known"},
		{"kafka/transaction_unknown.go", "if err := t.takeOver(ctx, x.id); err != nil {", "if err := ctx.Err(); err != nil {"}}},
	{"nil of EndTransaction believed without the promises", []change{{"kafka/transaction.go", "if err != nil || probe {", "if probe {"}}},
	{"mark without its condition", []change{{"sqlite/marks.go", "strings.Join(where, \" AND \"), given(markKind), l.unsettled(), strings.Join(same, \" AND \"))",
		"strings.Join(where[:1], \" AND \"), given(markKind), \"1\", \"1\")"}}},
	{"lanes given without their drain", []change{{"kafka/membership.go", "	g.keeper.Give(ctx, lanes)\n", "	g.keeper.Lose(lanes)\n"}}},
	{"progress one record behind", []change{{"kafka/offsets.go", "		return l.pending[0]\n", "		return l.pending[0] + 1\n"}}},
	{"carried progress dropped with the commit", []change{{"kafka/carried.go", "func(l *laneLog, i int) { l.carried[i].open = false }", "func(l *laneLog, i int) { l.carried = slices.Delete(l.carried, i, i+1) }"}}},
	{"carried progress not read at a take-over", []change{{"kafka/takeover.go", "Low: n.note.Low, Sent: listed}", "Low: n.note.Low, Sent: listed[:0]}"}}},
	{"take-over reads from the end", []change{{"kafka/takeover.go", "span{lane, n.offset, ends[i], func", "span{lane, ends[i], ends[i], func"}}},
	{"what the last owner had sent is not marked", []change{{"lanes_takeover.go", "n, err := w.markSent(ctx, lanes[i].Lane, lanes[i].Sent)", "n, err := w.markSent(ctx, lanes[i].Lane, nil)"}}},
	{"offsets read while a transaction may change them", []change{{"kafka/takeover.go", "now, err := g.positions(ctx, lanes, true)", "now, err := g.positions(ctx, lanes, false)"}}},
	{"dead owners are not fenced", []change{{"kafka/takeover.go", "		if present.has(n) {\n", "		if true || present.has(n) {\n"}}},
	{"records are sent before the owner is noted, and strangers not looked for", []change{
		{"kafka/transaction_progress.go", "	if len(x.lanes) == 0 {\n		return endCommitted, nil\n	}\n	err := x.b.t.g.ready(ctx, x.lanes)", "	if len(x.lanes) >= 0 {\n		return endCommitted, nil\n	}\n	err := x.b.t.g.ready(ctx, x.lanes)"},
		{"kafka/strangers.go", "		case <-g.moved:\n", "		case <-(chan struct{})(nil):\n"},
	}},
	{"generation read when it is sent", []change{{"kafka/offsets.go", "		m := g.membership()\n		wait, mine", "		m := g.membership()\n		if g.client != nil {\n			m.id, m.generation = g.client.GroupMetadata()\n		}\n		wait, mine"}}},
	{"offsets committed without a membership", []change{{"kafka/positions.go", "req.MemberID, req.Generation = m.id, m.generation\n", "req.MemberID, req.Generation = \"\", -1\n"}}},
	{"lanes kept after a new member id", []change{{"kafka/membership.go", "if g.id != \"\" && id != g.id {", "if g.id != \"\" && id == \"\" {"}}},
	{"gates stay open when a lane is taken", []change{{"lanes_takeover.go", "\tw.gate.AddBarriers(blockingRows(ds))", "\t_ = ds"},
		{"read_poller.go", "\tp.gate.AddBarriers(blockingRows(got.Doubts))", "\t_ = got.Doubts"}}},
	{"attempts counted during an outage", []change{
		{"send_outcome.go", "outage := f.Class == ClassUnavailable || f.Class == ClassRelay", "outage := false"},
		{"send_outcome.go", "if f.Class != ClassRetriable && f.Class != ClassPermanent {", "if f.Class == ClassHeld {"}}},
	{"hash in Go unlike SQL", []change{{"sqlite/lanes.go", "relay.LaneOf(key, int32(n))), nil", "relay.LaneOf(key+\" \", int32(n))), nil"}}},
	{"transactional ids of the next run are the same", []change{{"kafka/group.go", "hex.EncodeToString(b[:])", "hex.EncodeToString(b[:0]) + \"0\""}}},
	{"progress superseded before its marks", []change{{"kafka/transaction.go", "	if carried != 0 {\n		t.idle <- s // its next transaction replaces nothing\n	}\n", "	t.idle <- s\n"},
		{"kafka/transaction.go", "			return\n		}\n		t.idle <- s\n	}\n}", "			return\n		}\n	}\n}"}}},
	{"a silent probe stands for itself alone", []change{{"kafka/transaction_judge.go", "	for _, i := range b.left {\n		if !b.told[i] && b.recs[i].Topic", "	for _, y := range s.todo {\n		if i := y.index; !b.told[i] && b.recs[i].Topic"}}},
	{"foreign rows are sent", []change{{"read_poller.go", "\t\tif p.owner.owns(e) {\n", "\t\tif true || p.owner.owns(e) {\n"}, {"send.go", "!s.owner.owns(e) || !s.gate.MaySend(&e.order)", "!s.gate.MaySend(&e.order)"},
		{"kafka/offsets.go", "			mine = mine && (g.own[lane] || g.late[lane])\n", ""}, {"kafka/transaction_write.go", "		if !own {\n", "		if !own && false {\n"}}},
	{"a lane changes its flow with events under way", []change{{"internal/engine/gate/lanes.go", "\t\tif events == 0 {\n", "\t\tif true || events == 0 {\n"}}},
	{"budget leaks with what is handed back", []change{{"send.go", "\ts.gate.Return(&e.order)\n\ts.budget.Release(e.takeShare())\n", "\ts.gate.Return(&e.order)\n"}}},
}

// directedTests names the test of package kafka that catches a bug which no seed of the simulation reaches.
var directedTests = map[string]string{
	"progress superseded before its marks": "TestTransactions_UnmarkedAreBounded$",
}

// TestPlantedBugs plants each bug and counts the seeds that the simulation needs to see it. It is slow:
//
//	POSTRIDER_PLANTED=1       all of them; or parts of names, with ; between them
//	POSTRIDER_PLANTED_SEEDS   how many seeds to try at most; defaults to 1000
func TestPlantedBugs(t *testing.T) {
	which := os.Getenv("POSTRIDER_PLANTED")
	if which == "" {
		t.Skip("set POSTRIDER_PLANTED=1 to plant bugs and see them found (takes half an hour)")
	}
	most := int(number("POSTRIDER_PLANTED_SEEDS", 1000))
	for _, bug := range plantedBugs {
		if which != "1" && !slices.ContainsFunc(strings.Split(which, ";"), func(part string) bool { return strings.Contains(bug.name, part) }) {
			continue
		}
		t.Run(bug.name, func(t *testing.T) {
			if directed := directedTests[bug.name]; directed != "" {
				root := relayDir(t)
				t.Chdir(filepath.Join(root, "kafka"))
				_, caught, err := mutation.Run(t.Context(), 5*time.Minute, nil, relaytest.CompileTests(t, root, bug.changes), "-test.run", directed)
				require.NoError(t, err)
				require.True(t, caught, "not seen by %s", directed)
				return
			}
			bin := relaytest.CompileTests(t, relayDir(t), bug.changes, "-tags", "synctests")
			const block = 20
			for n := 0; n < most; n += block {
				if seed, found := search(t, bin, 1+n, block); found != "" {
					t.Logf("| %s | %d | %s |", bug.name, seed, found)
					return
				}
			}
			t.Errorf("%s: not seen in %d seeds", bug.name, most)
		})
	}
}

// TestPlantedBugs_FitTheSource: a planted bug that no longer fits the source proves nothing, so each text that one
// replaces stands exactly once.
func TestPlantedBugs_FitTheSource(t *testing.T) {
	for _, bug := range plantedBugs {
		relaytest.FitsTheSource(t, relayDir(t), bug.changes)
	}
}

func relayDir(t *testing.T) string {
	here, err := os.Getwd()
	require.NoError(t, err)
	return filepath.Join(here, "../../..")
}

var (
	failedSeed = regexp.MustCompile(`--- FAIL: TestSimulation/(\d+)`)
	promise    = regexp.MustCompile(`P\d+[^:\n]{0,12}: [^\n]{0,60}|relay-\S+ did not end|Run ended by itself|a clean stop ended|panic: [a-z ]+`)
	names      = regexp.MustCompile(`(event|relay|key) ?[-0-9a-z.]*\d`)
)

// search runs a block of seeds and says what the first of them that failed has found; "" for nothing.
func search(t *testing.T, bin string, start, n int) (seed int, found string) {
	env := []string{fmt.Sprintf("POSTRIDER_SIM_START=%d", start), fmt.Sprintf("POSTRIDER_SIM_SEEDS=%d", n), "POSTRIDER_SIM_QUIET=1"}
	out, caught, err := mutation.Run(t.Context(), 5*time.Minute, env, bin, "-test.run", "TestSimulation$")
	require.NoError(t, err, "seeds from %d", start)
	if !caught {
		return 0, ""
	}
	seeds := map[int]string{}
	for _, part := range strings.Split(out, "    --- FAIL")[1:] {
		if m := failedSeed.FindStringSubmatch("--- FAIL" + part); m != nil {
			n, _ := strconv.Atoi(m[1])
			seeds[n] = names.ReplaceAllString(promise.FindString(part), "$1 …")
		}
	}
	if len(seeds) == 0 {
		return start, "failed: " + out[:min(len(out), 300)]
	}
	numbers := make([]int, 0, len(seeds))
	for n := range seeds {
		numbers = append(numbers, n)
	}
	seed = slices.Min(numbers)
	return seed, seeds[seed]
}
