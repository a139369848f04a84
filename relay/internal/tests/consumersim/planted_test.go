//go:build synctests

package consumersim

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/mutation"
	"github.com/postrider/postrider/relay/internal/tests/relaytest"
)

// planted is a bug that the simulation must see: a change of the source, compiled by an overlay, so that the tree itself
// stays as it is.
type planted struct {
	name    string
	changes []change
}

// change is a relaytest.Change.
type change struct{ File, Old, New string }

const parkedFile = "../../internal/inbox/parked/parked_table.go"

var plantedBugs = []planted{
	{"commit before the transaction", []change{{"../../internal/backlog/backlog.go", "\tq.add(it)\n", "\tq.add(it)\n\tit.finished = true\n\tq.settle()\n"}}},
	{"dedupe by nothing", []change{{"attempt.go", "\td.fresh, err = t.Fence.Apply(ctx, tx, d.record, func(", "\tif _, err := t.Fence.Apply(ctx, tx, d.record, doNothing); err == nil {\n\t\treturn t.handle(ctx, one)\n\t}\n\td.fresh, err = t.Fence.Apply(ctx, tx, d.record, func("}}},
	{"look, then insert", []change{{"attempt.go", "\td.fresh, err = t.Fence.Apply(ctx, tx, d.record, func(", "\tvar there int\n\tif _ = t.DB.QueryRowContext(ctx, `SELECT COUNT(*) FROM inbox_events WHERE consumer_group = ? AND event_id = ?`, t.Group, d.event.ID).Scan(&there); there > 0 {\n\t\treturn nil\n\t}\n\tif _, err := t.Fence.Apply(ctx, tx, d.record, doNothing); err == nil {\n\t\treturn t.handle(ctx, one)\n\t}\n\td.fresh, err = t.Fence.Apply(ctx, tx, d.record, func("}}},
	{"dedupe by event id alone", []change{{"attempt.go", "\td.fresh, err = t.Fence.Apply(ctx, tx, d.record, func(", "\tvar there int\n\tif _ = t.DB.QueryRowContext(ctx, `SELECT COUNT(*) FROM inbox_events WHERE event_id = ?`, d.event.ID).Scan(&there); there > 0 {\n\t\treturn nil\n\t}\n\td.fresh, err = t.Fence.Apply(ctx, tx, d.record, func("}}},
	{"retry topic's copies pass by the inbox", []change{{"attempt.go", "d.fresh = !d.hasID();", "d.fresh = d.wasParked;"}}},
	{"commit after revocation", []change{{"../../internal/kafka/rebalance.go", "\t\tm.commit(ctx, leaving)\n", "\t\ttime.AfterFunc(3*time.Second, func() { m.commit(m.work, leaving) })\n"},
		{"../../internal/kafka/commit.go", " && m.partition(p.At) == p", ""}}},
	{"offset over a running handler", []change{{"../../internal/backlog/tracker.go", " && t.deliveries[0].finished {", " {"}}},
	{"offset of the newest that is done", []change{{"../../internal/backlog/backlog.go", "\tq.Finished++\n", "\tfor _, o := range q.deliveries {\n\t\to.finished = o.finished || o.offset < it.offset\n\t}\n"}}},
	{"swallowed commit error", []change{{"attempt.go", "t.tx.Commit(); err != nil {", "t.tx.Commit(); err != nil && len(t.deliveries) > 1 {"}}},
	{"swallowed commit error of a batch", []change{{"attempt.go", "t.tx.Commit(); err != nil {", "t.tx.Commit(); err != nil && len(t.deliveries) == 1 {"}}},
	{"in one go without the notes", []change{{"statement.go", "range claims {", "range claims[:0] {"}}},
	{"a lost answer of one go taken for success", []change{{"statement.go", "\t\tt.record(committed*t.Batch, err)\n", "\t\tcommitted, err = len(transactions), nil\n\t\tt.record(committed*t.Batch, err)\n"}}},
	{"one more than committed in one go", []change{{"statement.go", "committed*t.Batch", "committed*t.Batch+1"}}},
	{"a failed batch is not rolled back", []change{{"attempt.go", "\tif err := t.checkForEnd(ctx, t.apply(ctx)); err != nil {\n", "\tif err := t.checkForEnd(ctx, t.apply(ctx)); err != nil {\n\t\tif len(t.deliveries) > 1 {\n\t\t\t_ = t.tx.Commit()\n\t\t}\n"}}},
	{"a failed event's key goes on in the batch", []change{{"attempt.go", "return step(ctx, b) }); err != nil {", "return step(ctx, b) }); err != nil && !b[0].handlerFailed {"}}},
	{"parked without a look whether it was applied, then or later", []change{{"dead_letter.go", "err != nil || applied {", "err != nil || applied && false {"},
		{parkedFile, "i < len(applied) &&", "i < 0 &&"}, {parkedFile, "err != nil || !applied {", "err != nil || !applied || applied {"}}},
	{"parked events are handled when they come again", []change{{"parked_lookup.go", "\tif !a.mayBeParked(d) {", "\tif !a.mayBeParked(d) || !d.wasParked {"}}},
	{"what is parked is forgotten at a restart", []change{{"../../internal/backlog/parked_keys.go", "range keys {", "range keys[:0] {"}}},
	{"done before the letter is written", []change{{"dead_letter.go", "&c.Letter); err != nil {", "&c.Letter); err != nil && false {"}}},
	{"parked before its letter, and not again", []change{{"dead_letter.go", "!a.remembers(d) && !a.park(d)", "!a.park(d)"}}},
	{"a key's later events do not wait for its retry", []change{{"../../internal/backlog/backlog.go", "\tq.schedule(k)\n", "\tif len(k.deliveries) > 1 && !k.deliveries[0].Due.IsZero() {\n\t\tk.deliveries[0], k.deliveries[1] = k.deliveries[1], k.deliveries[0]\n\t}\n\tq.schedule(k)\n"}}},
	{"an old release skips a new type", []change{{"typed.go", "case unknown == SkipUnknown:", "case unknown != RefuseUnknown:"}}},
	{"handlers take the whole pool", []change{{"../../internal/inbox/txn/pool.go", "0.75*", "1*"}}},
	{"a timer cancels a commit", []change{{"../../internal/inbox/txn/txn.go", "t.aborted = cause; t.step.phase != failure.Commit", "t.aborted = cause; true"}}},
	{"a silent commit is never probed", []change{{"../../internal/inbox/txn/watchdog.go", "case s.open &&", "case s.open && s.phase != failure.Commit &&"}}},
	{"the grace period never ends", []change{{"../../internal/backlog/failure/policy.go", "if grace < 0 ||", "if grace != 0 ||"}}},
	{"lost connections never use an attempt", []change{{"../../internal/backlog/failure/policy.go", "h.Disconnects++; ", ""}}},
}

const positionFile, saveFile, sharedFile = "../../internal/kafka/assignment.go", "../../internal/kafka/checkpoint.go", "../../internal/position/position.go"

// noInspection leaves it to the partitions to notice a restore, as they must if it comes in the middle of a round.
var noInspection = change{"../../internal/position/verdict.go", "\t\treturn Older\n", "\t\treturn Current\n"}

// positionBugs each break one rule of the positions, and TestPositions must see them.
var positionBugs = []planted{
	{"position: Kafka's offset is trusted", []change{{sharedFile, "min(offset, row)", "offset"}}},
	{"position: a marked offset raises the row", []change{{sharedFile, "f.Mark == Unmarked ||", "true ||"}}},
	{"position: an operator's offset raises no row", []change{{sharedFile, "f.Mark == Unmarked ||", ""}}},
	{"position: a missing row means the log's start", []change{{sharedFile, " || row == None)", ")"}, {sharedFile, "max(f.LogStart, offset), f.LogStart", "f.LogStart, f.LogStart"}}},
	{"position: a missing row always means emptied tables", []change{{sharedFile, "assigned > since }", "assigned < 0 }"}}},
	{"position: a missing row beside others always means missed events", []change{{sharedFile, "assigned > since }", "assigned > 0 }"}}},
	{"position: expired offsets mean the log's start", []change{{sharedFile, "\t\toffset = row\n", ""}}},
	{"position: a new database joins", []change{{"../../internal/position/join.go", "clusterID == devCluster", "clusterID != devCluster"}}},
	{"position: an old topic's offset counts", []change{{"../../internal/position/offsetmeta/offsetmeta.go", "return position.Stale", "return position.Saved"}}},
	{"position: a new topic has the old one's row", []change{{sharedFile, "if topicID != [16]byte{} {", "if topicID != topicID {"}}},
	{"position: offsets have no mark", []change{{"../../internal/kafka/report.go", "s != nil && s.mark == position.Saved", "s != nil && s.mark == position.Stale"}}},
	{"position: unsaved offsets are committed", []change{{"../../internal/kafka/partition.go", "\t\toffset = s.saved\n", ""}}},
	{"position: handlers run before the row is read", []change{{"../../internal/kafka/workers.go", " && !p.held()", ""}}},
	{"position: a restored row is raised", []change{noInspection, {"../../internal/position/position_table.go", "s.bind(rises[row].From)", "s.bind(0)"}}},
	{"position: a lower row goes unnoticed", []change{noInspection, {positionFile, "case row < max(c.From, c.To):", "case row < position.None:"}}},
	{"position: an idle member does not look", []change{{saveFile, "; takesPart {", "; takesPart && (c.To != c.From || c.To < 0 || c.log != nil) {"}, noInspection}},
	{"position: an outage is forgotten", []change{{"positions.go", "\t\ta.member.Distrust()\n", ""}}},
	{"position: a former owner saves", []change{{"../../internal/kafka/rebalance.go", "\t\tp.locked(p.hold)\n", "\t\t_ = p\n"}}},
	{"position: a lock counts as an outage", []change{{"positions.go", "result.Unanswered()", "result.Err != nil"}}},
	{"position: a missing row stays missing", []change{{saveFile, "c.To > c.From && c.From == position.None {", "c.To > c.From && c.From == position.None && rows[position.SinceRow] == 0 && c.log != nil {"}}},
	{"position: no round before a stop", []change{{"../../internal/kafka/leave.go", "\tm.saveLast(context.Background(), all)\n", ""}}},
	{"position: markers are not passed", []change{{"../../internal/kafka/client.go", " kgo.KeepControlRecords(),", ""}}},
	{"position: a gap at the start is passed over", []change{{positionFile, "case row < b.start:", "case row < position.None:"}}},
	{"position: a gap while running is passed over", []change{{positionFile, "; reached < b.start {", "; reached < 0 {"}}},
	{"position: records below the row count as lost", []change{{positionFile, "max(p.backlog.Expected(), p.assignment.row)", "p.backlog.Expected()"}}},
	{"position: the client stays where it is", []change{{"../../internal/kafka/seek.go", "\tclient.SetOffsets(detour)\n\tclient.SetOffsets(target)\n", ""}}},
}

// TestPlantedBugs plants each bug and counts the seeds that the simulation needs to see it.
//
//	POSTRIDER_PLANTED   1: all of them; or part of a name
func TestPlantedBugs(t *testing.T) {
	which := os.Getenv("POSTRIDER_PLANTED")
	if which == "" {
		t.Skip("set POSTRIDER_PLANTED=1 to plant bugs and see them found (takes minutes)")
	}
	for i, bug := range slices.Concat(plantedBugs, positionBugs) {
		test := "TestSimulation$"
		if i >= len(plantedBugs) {
			test = "TestPositions$"
		}
		if which != "1" && !strings.Contains(bug.name, which) {
			continue
		}
		t.Run(bug.name, func(t *testing.T) {
			bin := relaytest.CompileTests(t, source(t), bug.changes, "-tags", "synctests")
			const most, block = 300, 20
			for start := 1; start <= most; start += block {
				if found := search(t, bin, test, start, block); found != "" {
					t.Logf("| %s | within %d | %s |", bug.name, start+block-1, found)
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
	for _, bug := range slices.Concat(plantedBugs, positionBugs) {
		relaytest.FitsTheSource(t, source(t), bug.changes)
	}
}

func source(t *testing.T) string {
	here, err := os.Getwd()
	require.NoError(t, err)
	return filepath.Join(here, "../../../..", "inbox", "consumer")
}

var promise = regexp.MustCompile(`(P5|K0[35]): [^\n]{0,70}|does not end|ended by itself`)

// search runs a block of seeds and says what was found; "" for nothing.
func search(t *testing.T, bin, test string, start, n int) string {
	env := []string{fmt.Sprintf("POSTRIDER_SIM_START=%d", start), fmt.Sprintf("POSTRIDER_SIM_SEEDS=%d", n)}
	out, caught, err := mutation.Run(t.Context(), 2*time.Minute, env, bin, "-test.run", test, "-test.failfast")
	require.NoError(t, err, "seeds from %d", start)
	if !caught {
		return ""
	}
	if found := promise.FindString(out); found != "" {
		return found
	}
	return "another failure: " + out[:min(len(out), 200)]
}
