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
	"github.com/postrider/postrider/relay/internal/tests/relaytest"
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
	{"mark before ack", []change{{"internal/engine/send.go", "s.sink.Write(ctx, b.recs, b.report)", `recs := append([]event.Record(nil), b.recs...)
		for i := range recs {
			b.report(i, event.Result{Receipt: event.Receipt{Topic: recs[i].Topic}})
		}
		s.sink.Write(ctx, recs, func(int, event.Result) {})`}}},
	{"no ORDER BY in the store", []change{{"internal/source/table/scan/batch.go", "return cmp.Compare(a.number, b.number)", "return cmp.Compare(a.number*7919%13<<32+a.number, b.number*7919%13<<32+b.number)"}}},
	{"retry of only the failed record of a key", []change{
		{"internal/engine/gate/send.go", "return len(k.blockers) > 0 && k.blockers[0].row == e.Row && k.blockers[0].reason != awaitingAck", "return true"},
		{"internal/engine/send.go", "!s.owner.owns(e) || !s.gate.MaySend(&e.order) ||", "!s.owner.owns(e) ||"}}},
	{"unknown commit taken for failed", []change{{"internal/kafka/txn/commit.go", "succeeded, known := x.resolve(ctx, err)", "succeeded, known := false, true"}}},
	{"unknown commit taken for done", []change{{"internal/kafka/txn/commit.go", "succeeded, known := x.resolve(ctx, err)", "succeeded, known := true, true"}}},
	{"fenced producer taken for a failed commit", []change{{"internal/kafka/txn/commit.go", "succeeded, known := x.resolve(ctx, err)", "succeeded, known := false, true\nif !errors.Is(err, kerr.ProducerFenced) && !errors.Is(err, kerr.InvalidProducerEpoch) && !errors.Is(err, kerr.InvalidTxnState) {\nsucceeded, known = x.resolve(ctx, err)\n}"},
		{"internal/kafka/txn/commit.go", "\t\"fmt\"\n", "\t\"errors\"\n\t\"fmt\"\n\t\"github.com/twmb/franz-go/pkg/kerr\"\n"}}},
	{"unknown commit not taken over before it is looked for", []change{{"internal/kafka/txn/commit.go", "if err := x.fence(ctx, x.id); err != nil {", "if err := ctx.Err(); err != nil {"}}},
	{"client used again after a failed EndTxn", []change{{"internal/kafka/txn/commit.go", "x.slot.close()\n\t\tsucceeded, known", "succeeded, known"},
		{"internal/kafka/txn/commit.go", "if err := x.fence(ctx, x.id); err != nil {", "if err := ctx.Err(); err != nil {"}}},
	{"nil of EndTransaction believed without the promises", []change{{"internal/kafka/txn/transaction.go", "if err != nil || probe {", "if probe {"}}},
	{"mark without its condition", []change{{"internal/source/sqlite/marks.go", "strings.Join(where, \" AND \"), given(markKind), l.is.Unsettled, strings.Join(same, \" AND \"))",
		"strings.Join(where[:1], \" AND \"), given(markKind), \"1\", \"1\")"}}},
	{"lanes given without their drain", []change{{"internal/kafka/lanes/member.go", "g.keeper.drain(ctx, drain)", "g.keeper.lose(drain)"}}},
	{"progress one record behind", []change{{"internal/kafka/lanes/ledger.go", "return l.records[0]\n", "return l.records[0] + 1\n"}}},
	{"carried progress dropped with the commit", []change{{"internal/kafka/lanes/ledger.go", "o.update(func(l *ledger) { l.endTransaction(number) }, lanes...)", "o.update(func(l *ledger) {\nif i := l.inlineIndex(number); i >= 0 {\nl.inline = slices.Delete(l.inline, i, i+1)\n}\nl.endTransaction(number)\n}, lanes...)"}}},
	{"carried progress not read at a take-over", []change{{"internal/kafka/lanes/takeover.go", "Sent: inline}", "Sent: inline[:0]}"}}},
	{"take-over reads from the end", []change{{"internal/kafka/lanes/takeover.go", "From: max(o.Offset, 0),", "From: ends[lane].Offset,"}}},
	{"what the last owner had sent is not marked", []change{{"internal/engine/lanes_takeover.go", "n, err := w.markSent(ctx, lanes[i].Lane, lanes[i].Sent)", "n, err := w.markSent(ctx, lanes[i].Lane, nil)"}}},
	{"offsets read while a transaction may change them", []change{{"internal/kafka/lanes/takeover.go", "t.fetchOffsets(ctx, lanes, true)", "t.fetchOffsets(ctx, lanes, false)"}}},
	{"dead owners are not fenced", []change{{"internal/kafka/control/fence.go", "if members.Has(owner) {", "if true || members.Has(owner) {"}}},
	{"records are sent before the owner is noted, and strangers not looked for", []change{{"internal/kafka/txn/transaction.go", "if len(x.rowLanes) == 0 {\n\t\treturn open, nil\n\t}\n\tswitch err := x.lanes.AwaitOwned", "if len(x.rowLanes) >= 0 {\n\t\treturn open, nil\n\t}\n\tswitch err := x.lanes.AwaitOwned"},
		{"internal/kafka/control/fence.go", "case <-t.fences.wake:", "case <-(chan struct{})(nil):"}}},
	{"generation read when it is sent", []change{{"internal/kafka/lanes/ownership.go", "\t\twait, mine := ", "\t\tif o.session != nil {\n\t\t\tm.ID, m.Generation = o.session.GroupMetadata()\n\t\t}\n\t\twait, mine := "}}},
	{"offsets committed without a membership", []change{{"internal/kafka/control/offsets.go", "req.MemberID, req.Generation = m.ID, m.Generation\n", "req.MemberID, req.Generation = \"\", -1\n"}}},
	{"lanes kept after a new member id", []change{{"internal/kafka/lanes/ownership.go", "if o.member.ID != \"\" && id != o.member.ID {", "if o.member.ID != \"\" && id == \"\" {"}}},
	{"gates stay open when a lane is taken", []change{{"internal/engine/lanes_takeover.go", "\tw.gate.AddBarriers(blockingRows(ds))", "\t_ = ds"},
		{"internal/engine/read_poller.go", "\tp.gate.AddBarriers(blockingRows(got.Doubts))", "\t_ = got.Doubts"}}},
	{"attempts counted during an outage", []change{
		{"internal/engine/send_outcome.go", "outage := f.Class == event.ClassUnavailable || f.Class == event.ClassRelay", "outage := false"},
		{"internal/engine/send_outcome.go", "if f.Class != event.ClassRetriable && f.Class != event.ClassPermanent {", "if f.Class == event.ClassHeld {"}}},
	{"hash in Go unlike SQL", []change{{"internal/source/sqlite/functions.go", "event.LaneOf(key, int32(n))), nil", "event.LaneOf(key+\" \", int32(n))), nil"}}},
	{"transactional ids of the next run are the same", []change{{"internal/kafka/control/topic.go", "hex.EncodeToString(random[:])", "hex.EncodeToString(random[:0]) + \"0\""}}},
	{"progress superseded before its marks", []change{{"internal/kafka/txn/progress.go", "\tif inline != 0 {\n\t\tp.free <- s // Its next transaction replaces no record.\n\t}\n", "\tp.free <- s\n"},
		{"internal/kafka/txn/progress.go", "\t\t}\n\t\tp.free <- s\n\t}\n}", "\t\t}\n\t}\n}"}}},
	{"a silent probe stands for itself alone", []change{{"internal/kafka/txn/rejections.go", "return w.recs[i].Topic == q.to.Topic && w.places[i].partition == q.to.Number })\n}", "return slices.ContainsFunc(q.messages, func(m *message) bool { return m.Index == i }) })\n}"},
		{"internal/engine/send.go", "rec.Topic, rec.EventKey = d.Topic, e.Key", "rec.Topic = d.Topic"}}},
	{"scheduled events keep the place of their id", []change{{"internal/event/schedule/schedule.go", "(created.IsZero() || !created.Before(due))", "true"}}},
	{"a scheduled event passes a barrier", []change{{"internal/engine/gate/barriers.go", "if e.Due.IsZero() {", "if true {"}}},
	{"rows stay skipped when their key reopens", []change{{"internal/source/table/scan/survey.go", "if from < math.MaxUint64 {", "if from < 0 {"}}},
	{"partition counts outlive a takeover", []change{{"internal/kafka/lanes/takeover.go", "t.topic.Conn.Network.Partitions.Expire()", ""},
		{"internal/kafka/cluster/group.go", "if o.Facts != nil {", "if false {"}, {"internal/kafka/cluster/publisher.go", "group != nil && group.Facts != nil", "false"},
		{"internal/tests/sim/check_test.go", "w.checkKeysStay(committed)", ""}}}, // Only keys that move can move back.
	{"a new owner records the count that it finds", []change{{"internal/kafka/facts/keys.go", "!b.known.uses(t) {\n\t\t\tt.Partitions = b.known.KeyPartitions(t)", "true {"},
		{"internal/kafka/facts/keys.go", "!b.readAt.Before(info.FetchedAt())", "false"}}},
	{"a standby keeps the facts of its start", []change{{"internal/kafka/facts/keys.go", "b.briefly(ctx, b.read); err != nil && !b.Optional", "ctx.Err(); err != nil && !b.Optional"}}},
	{"a failure holds its key in one topic only", []change{{"internal/engine/send.go", "rec.Topic, rec.EventKey = d.Topic, e.Key", "rec.Topic = d.Topic"}}},
	{"foreign rows are sent", []change{{"internal/engine/read_poller.go", "\t\tif p.owner.owns(e) {\n", "\t\tif true || p.owner.owns(e) {\n"}, {"internal/engine/send.go", "!s.owner.owns(e) || !s.gate.MaySend(&e.order)", "!s.gate.MaySend(&e.order)"},
		{"internal/kafka/lanes/ownership.go", "\t\t\tmine = mine && o.lane(number).phase != unowned\n", ""}, {"internal/kafka/txn/write.go", "\t\tif !own {\n", "\t\tif !own && false {\n"}}},
	{"a lane changes its flow with events under way", []change{{"internal/engine/gate/lanes.go", "\t\tif events == 0 {\n", "\t\tif true || events == 0 {\n"}}},
	{"budget leaks with what is handed back", []change{{"internal/engine/send.go", "\ts.gate.Return(&e.order)\n\ts.budget.Release(e.takeShare())\n", "\ts.gate.Return(&e.order)\n"}}},
}

// directedTests names the package and the test that catch a bug which seeds of the simulation reach rarely or never.
var directedTests = map[string]struct{ dir, name string }{
	"progress superseded before its marks": {"internal/kafka/txn", "TestProgress_UnmarkedTransactionsAreBounded$"},
	"a scheduled event passes a barrier":   {"internal/engine/gate", "TestGate_ScheduledEventWaitsForAFailedRowWithAHigherID$"},
	"gates stay open when a lane is taken": {"internal/engine", "TestCase_O01_Dead$"},
	"generation read when it is sent":      {"internal/kafka/lanes", "TestOwnership_CommitsOnlyWithAMembershipThatOwnedTheLane$"},
	"lanes kept after a new member id":     {"internal/kafka/lanes", "TestOwnership_CommitsOnlyWithAMembershipThatOwnedTheLane$"},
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
			if directed, ok := directedTests[bug.name]; ok {
				root := relayDir(t)
				t.Chdir(filepath.Join(root, directed.dir))
				_, caught, err := mutation.Run(t.Context(), 5*time.Minute, nil, relaytest.CompileTests(t, root, bug.changes), "-test.run", directed.name)
				require.NoError(t, err)
				require.True(t, caught, "not seen by %s", directed.name)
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
