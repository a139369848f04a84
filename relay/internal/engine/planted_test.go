package engine_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/mutation"
	"github.com/postrider/postrider/relay/internal/tests/relaytest"
)

// planted is a bug that the simulation must see: a change of the source, compiled by an overlay, so
// that the tree itself stays as it is.
type planted struct {
	name    string
	changes []change
}

// change is a relaytest.Change.
type change struct{ File, Old, New string }

var plantedBugs = []planted{
	{"mark before ack", []change{{"send.go", "s.sink.Write(ctx, b.recs, b.report)", `recs := append([]event.Record(nil), b.recs...)
		for i := range recs {
			b.report(i, event.Result{Receipt: event.Receipt{Topic: recs[i].Topic}})
		}
		s.sink.Write(ctx, recs, func(int, event.Result) {})`}}},
	{"no ORDER BY in the store", []change{{"../tests/relaytest/fake_fetch.go",
		"slices.SortFunc(p.rows, func(a, b *fakeRow) int { return cmp.Compare(a.id, b.id) })",
		"slices.SortFunc(p.rows, func(a, b *fakeRow) int { return cmp.Compare(a.id*7919%13, b.id*7919%13) })"}}},
	{"cursor by the largest id", []change{{"../tests/relaytest/fake_fetch.go", "p.next.gaps[gap] = true", "_ = gap"}}},
	{"retry of only the failed record of a key", []change{{"gate/send.go", "return len(k.blockers) > 0 && k.blockers[0].row == e.Row && k.blockers[0].reason != awaitingAck", "return true"}}},
	{"gate not loaded at restart", []change{{"read_blockers.go", "\tr.gate.AddBarriers(blockingRows(ds))\n", "\t_ = ds\n"}}},
	{"handBack forgets to reopen", []change{{"gate/settle.go", "\tg.block(k, e.Row)\n\tg.tryReopen(*e.Key, k)\n", "\tif g.block(k, e.Row); len(k.blockers) == 0 && k.inFlight == 0 {\n\t\tk.blocked = false\n\t\tg.blockedKeys--\n\t}\n"}}},
	{"mark without the claim's condition", []change{{"../tests/relaytest/fake_store.go", "r := s.db.row(o.Row)", "r := s.db.event(o.EventID)"}, {"../tests/relaytest/fake_store.go",
		`if r == nil || !s.applies(r, o) || o.Claim != "" && r.token != o.Claim {`, "if r == nil {"}}},
	{"attempts counted during an outage", []change{
		{"send_outcome.go", "outage := f.Class == event.ClassUnavailable || f.Class == event.ClassRelay", "outage := false"},
		{"send_outcome.go", "if f.Class != event.ClassRetriable && f.Class != event.ClassPermanent {", "if f.Class == event.ClassHeld {"}}},
	{"late answers do not gate their key", []change{{"send_batch.go", "\t\t\tb.sender.gate.BlockLate(&e.order)\n", ""}}},
	{"unknown settle taken for done", []change{{"mark.go", "		w.repeated = true\n", "		if w.repeated = true; true {\n			return markResult{}, nil\n		}\n"}}},
	{"application clock for next_retry_at", []change{{"../tests/relaytest/fake_store.go",
		"r.due, r.lastError = s.db.now().Add(o.RetryAfter), clean(o.LastError)", "r.due, r.lastError = time.Now().Add(o.RetryAfter), clean(o.LastError)"}}},

	{"key opens while rows of it are under way", []change{{"gate/gate.go", "k.blocked && k.inFlight == 0 && len(k.blockers) == 0", "k.blocked && len(k.blockers) == 0"}}},
	{"answer older than the opening is let through", []change{{"gate/gate.go", "\t\tg.block(k, k.rereadFrom)\n", "\t\tg.reopened = append(g.reopened, key)\n\t\tk.reopened = true\n"}}},
	{"lost mark opens the gate", []change{{"mark.go", "s.gate.SettleLost(&e.order, gate.State(out.State))", "s.gate.Settle(&e.order, gate.Sent)"}}},
	{"verdict on an event behind one in doubt", []change{{"send_outcome.go", "case !s.gate.MayFail(&e.order):", "case !s.gate.MayFail(&e.order) && e == nil:"}}},
	{"local verdict before earlier ones are sent", []change{{"send.go", "case b.hasKey(e.Key):", "case b.hasKey(e.Key) && e == nil:"}}},
	{"late row of a key is not looked for below its head", []change{{"gate/rowid.go", "		return b\n", "		return a\n"}}},
	{"failed Fetch forgets what had reopened", []change{{"read_poller.go", "\t\tp.gate.Restore(snapshot)\n", "\t\t_ = snapshot\n"}}},
	{"run until drained does not wait for marks", []change{{"read_drain.go", "return r.gate.Idle() && !r.settle.awaitsRetry(time.Now())", "return r.send[0].lateCount() == 0 && !time.Now().IsZero()"}}},
	{"run until drained forgets who will be back", []change{{"read_drain.go", "return r.gate.Idle() && !r.settle.awaitsRetry(time.Now())", "return r.gate.Idle()"}}},
	{"stop does not wait for answers", []change{{"send.go", "for s.awaitLate(drainCtx) && s.writeDeadLetters(drainCtx) {", "for s.writeDeadLetters(drainCtx) {"}}},
	{"stop does not wait for marks", []change{{"mark.go", "s.ended && n == 0", "s.ended"}}},
	{"budget leaks with late answers", []change{{"send_late.go", "\ts.budget.Release(e.takeShare())\n", "\te.takeShare()\n"}}},
	{"dead-letter copy written after the mark", []change{{"send_outcome.go", "\t\treturn outs\n\t}\n\treturn append(outs, pendingMark{event: e, out: out})", "\t}\n\treturn append(outs, pendingMark{event: e, out: out})"},
		{"deadletter.go", "\ts.settle.push([]pendingMark{dead})\n", "\t_ = dead\n"}}},
	{"copies without an answer are forgotten", []change{{"deadletter.go", "\tw.markReturned()", "\tw.returned = true"}}},
	{"released heads are never asked about", []change{{"read_blockers.go", "\t\tp.gate.Checked(rows, convertRows[gate.RowID](still))\n", "\t\t_ = still\n"}}},

	{"lanes: what the last owner had sent is not marked", []change{{"lanes_takeover.go", "n, err := w.markSent(ctx, lanes[i].Lane, lanes[i].Sent)", "n, err := w.markSent(ctx, lanes[i].Lane, nil)"}}},
	{"lanes: gates stay open when a lane is taken", []change{{"lanes_takeover.go", "\tw.gate.AddBarriers(blockingRows(ds))", "\t_ = ds"}}},
	{"lanes: the low end of a lane that is not read", []change{{"lanes_owner.go", "\tif !owned {\n", "\tif !owned && lane < 0 {\n"}, {"lanes_owner.go", `low != "" && before == after`, `low != "" && before <= after`}}},
	{"lanes: flights of an earlier time are not awaited", []change{{"lanes_takeover.go", "if err := w.awaitPreviousAssignment(ctx, numbers); err != nil {", "if err := ctx.Err(); err != nil {"}}},
	{"lanes: foreign rows are sent", []change{{"read_poller.go", "\t\tif p.owner.owns(e) {\n", "\t\tif true || p.owner.owns(e) {\n"}, {"send.go", "!s.owner.owns(e) || !s.gate.MaySend(&e.order)", "!s.gate.MaySend(&e.order)"},
		{"../tests/relaytest/fake_transactions.go", " || !t.s.m.holds(lanes)", ""}}},
	{"lanes: nobody fences", []change{{"../tests/relaytest/fake_transactions.go", " || !t.s.m.holds(lanes)", ""}}},
	{"lanes: SENT does not outdo a late verdict", []change{{"../tests/relaytest/fake_store.go", "if s.o.Claim == event.ClaimLanes && o.State", "if s.o.Claim == \"\" && o.State"}}},
	{"lanes: SENT does not outdo DEAD", []change{{"../tests/relaytest/fake_store.go", "r.state == event.StateFailed || r.state == event.StateDead && !r.discarded()", "r.state == event.StateFailed"}}},
	{"lanes: SENT outdoes what a person gave up", []change{{"../tests/relaytest/fake_store.go", "r.state == event.StateDead && !r.discarded()\n}", "r.state == event.StateDead\n}"}}},
	{"lanes: keys that wait are forgotten at a take-over", []change{{"../tests/relaytest/fake_lanes.go", "waits, begin = min(from, low), append(waits, more...), true", "waits, begin = min(from, low), append(waits, more[:0]...), true"}}},
	{"lanes: a key that waited is not read again although nothing holds it", []change{{"../tests/relaytest/fake_fetch.go", "if _, shut := p.head[key]; !shut {", "if _, shut := p.head[key]; !shut && low < 0 {"}}},
	{"lanes: a run until drained does not wait for lanes", []change{{"read_drain.go", " && !r.owner.expectsLanes()", ""}}},
}

// directedTests names the test that catches a bug which no seed of the simulation reaches.
var directedTests = map[string]string{
	"run until drained forgets who will be back":  "TestRelay_UntilDrained$",
	"lost mark opens the gate":                    "TestRelay_KeyStaysBlockedWhenTheReplyToAMarkIsLost$",
	"gate not loaded at restart":                  "TestRelay_KeyStaysBlockedAfterARestart$",
	"lanes: gates stay open when a lane is taken": "TestRelay_KeyStaysBlockedAfterATakeover$",
	"lanes: SENT does not outdo a late verdict":   "TestRelay_LateAcknowledgementOverridesAFormerOwnersDeadMark$",
	"lanes: SENT does not outdo DEAD":             "TestRelay_LateAcknowledgementOverridesAFormerOwnersDeadMark$",
	"lanes: SENT outdoes what a person gave up":   "TestRelay_LateAcknowledgementLeavesADiscardedRowAlone$",
}

// TestPlantedBugs plants each bug and counts the seeds that the simulation needs to see it. It is slow:
//
//	POSTRIDER_PLANTED=1       all of them; or a part of a name
//	POSTRIDER_PLANTED_SEEDS   how many seeds to try at most; defaults to 1000
func TestPlantedBugs(t *testing.T) {
	which := os.Getenv("POSTRIDER_PLANTED")
	if which == "" {
		t.Skip("set POSTRIDER_PLANTED=1 to plant bugs and see them found (takes minutes)")
	}
	for _, bug := range plantedBugs {
		if which != "1" && !strings.Contains(bug.name, which) {
			continue
		}
		t.Run(bug.name, func(t *testing.T) {
			t.Parallel()
			bin, test := relaytest.CompileTests(t, relayDir(t), bug.changes), "TestSimulation$"
			if strings.HasPrefix(bug.name, "lanes: ") {
				test = "TestSimulation_Lanes$"
			}
			if directed := directedTests[bug.name]; directed != "" {
				require.NotEmpty(t, simulate(t, bin, directed, 1), "not seen by %s", directed)
				return
			}
			most := int(number("POSTRIDER_PLANTED_SEEDS", 1000))
			for seed := 1; seed <= most; seed++ {
				if found := simulate(t, bin, test, seed); found != "" {
					t.Logf("| %s | %d | %s |", bug.name, seed, found)
					return
				}
			}
			t.Errorf("%s: not seen in %d seeds", bug.name, most)
		})
	}
}

// TestPlantedBugs_FitTheSource: a planted bug that no longer fits the source proves nothing, so each text
// that one replaces stands exactly once.
func TestPlantedBugs_FitTheSource(t *testing.T) {
	t.Parallel()
	for _, bug := range plantedBugs {
		relaytest.FitsTheSource(t, relayDir(t), bug.changes)
	}
}

func relayDir(t *testing.T) string {
	here, err := os.Getwd()
	require.NoError(t, err)
	return here
}

var promise = regexp.MustCompile(`(P\d+[^:\n]{0,8}: [a-z]+|Run did not end|a clean stop did not wait|Run ended by itself|a clean stop ended|a run until drained [a-z ]+|events are left|panic: [a-z ]+|has no row|is DEAD and neither)`)

// simulate runs one seed and says what it found; "" for nothing.
func simulate(t *testing.T, bin, test string, seed int) string {
	env := []string{fmt.Sprintf("POSTRIDER_SIM_SEED=%d", seed)}
	out, caught, err := mutation.Run(t.Context(), time.Minute, env, bin, "-test.run", test)
	require.NoError(t, err, "seed %d", seed)
	if !caught {
		return ""
	}
	if what := promise.FindString(out); what != "" {
		return what
	}
	return "failed: " + out[:min(len(out), 300)]
}
