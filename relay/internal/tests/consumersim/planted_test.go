//go:build synctests

package consumersim

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/mutation"
	"github.com/postrider/postrider/relay/relaytest"
)

// planted is a bug that the simulation must see: a change of the source, compiled by an overlay, so that the tree itself
// stays as it is.
type planted struct {
	name    string
	changes []change
}

// change is a relaytest.Change.
type change struct{ File, Old, New string }

var plantedBugs = []planted{
	{"commit before the transaction", []change{{"partition.go", "		p.queue(it)\n	}\n	p.bytes", "		p.queue(it)\n		it.done = true\n	}\n	p.bytes"}}},
	{"dedupe by nothing", []change{{"work.go", "	fresh, err = c.fence.Apply(ctx, in, j.record, handle)\n",
		"	_, _ = c.fence.Apply(ctx, in, j.record, func(context.Context) error { return nil })\n	fresh, err = true, handle(ctx)\n"}}},
	{"look, then insert", []change{{"work.go", "	fresh, err = c.fence.Apply(ctx, in, j.record, handle)\n",
		"	var there int\n	_ = c.o.DB.QueryRowContext(ctx, `SELECT COUNT(*) FROM inbox_events WHERE consumer_group = ? AND event_id = ?`, c.o.Group, j.event.ID).Scan(&there)\n	if there > 0 {\n		return false, nil\n	}\n	if err := handle(ctx); err != nil {\n		return false, err\n	}\n	_, err = c.fence.Apply(ctx, in, j.record, func(context.Context) error { return nil })\n	return true, err\n"}}},
	{"dedupe by event id alone", []change{{"work.go", "	var failure error\n", "	var there int\n	if _ = c.o.DB.QueryRowContext(ctx, `SELECT COUNT(*) FROM inbox_events WHERE event_id = ?`, j.event.ID).Scan(&there); there > 0 {\n		return false, nil\n	}\n	var failure error\n"}}},
	{"retry topic's copies pass by the inbox", []change{{"work.go", "	return c.guarded(ctx, tx, j)\n", "	if j.back {\n		return true, c.call(ctx, tx.tx, j.event)\n	}\n	return c.guarded(ctx, tx, j)\n"}}},
	{"commit after revocation", []change{{"rebalance.go", "	c.commit(ctx, leaving)\n	c.forget(leaving)\n", "	c.forget(leaving)\n	_ = ctx\n	go func() {\n		time.Sleep(3 * time.Second)\n		c.commit(c.handlers, leaving)\n	}()\n"}}},
	{"offset over a running handler", []change{{"tracker.go", "	for t.head < len(t.items) && t.items[t.head].done {", "	for t.head < len(t.items) {"}}},
	{"offset of the newest that is done", []change{{"partition.go", "	it.done, it.record, it.letter = true, nil, nil\n", "	it.done, it.record, it.letter = true, nil, nil\n	for _, o := range p.order.items[p.order.head:] {\n		o.done = o.done || o.offset < it.offset\n	}\n"}}},
	{"swallowed commit error", []change{{"work.go", "		return false, atCommit(err)\n", "		return true, nil\n"}}},
	{"swallowed commit error of a batch", []change{{"batch.go", "		return trouble(\"commit transaction\", err)\n", "		return nil\n"}}},
	{"in one go without the notes", []change{{"pipeline.go", "			statements := w.notes\n", "			statements := w.notes[:0]\n"}}},
	{"a lost answer of one go taken for success", []change{{"pipeline.go", "	return committed, err\n", "	return len(all), nil\n"}}},
	{"one more than committed in one go", []change{{"pipeline.go", "		if i >= committed {\n", "		if i > committed {\n"}}},
	{"savepoint not rolled back", []change{{"batch.go", "ExecContext(ctx, \"ROLLBACK TO SAVEPOINT \"+savepoint)", "ExecContext(ctx, \"SAVEPOINT kept\")"}}},
	{"a failed event's key goes on in the batch", []change{{"batch.go", "		if e.lane == failed {\n", "		if e.lane == failed && ctx == nil {\n"}}},
	{"parked without a look whether it was applied", []change{{"parked.go", "err != nil || applied {", "err != nil || applied && false {"}}},
	{"parked events are handled when they come again", []change{{"parked.go", "if found, err := exists(c.parked.own, c.o.Group, j.id); err != nil || found {", "if found, err := exists(c.parked.own, c.o.Group, j.id); err != nil || found && false {"},
		{"parked.go", "	found, err := exists(query, args...)\n", "	found, err := false, error(nil)\n	_, _ = query, args\n"}}},
	{"what is parked is forgotten at a restart", []change{{"rebalance.go", "known, err = p.c.loadParked(p.ctx, p.at.topic); err == nil {", "_, err = p.c.loadParked(p.ctx, p.at.topic); err == nil {\n			known = parkedKeys{keys: map[string]struct{}{}}"}}},
	{"done before the letter is written", []change{{"failure.go", "	err := c.send(p.ctx, l)\n", "	_ = c.send(p.ctx, l)\n	var err error\n"}}},
	{"parked before its letter, and not again", []change{{"failure.go", "	err := c.send(p.ctx, l)\n	if err == nil {", "	err := c.park(p.ctx, p, j, l)\n	if err == nil {\n		if err = c.send(p.ctx, l); err != nil {\n			return nil\n		}\n	}\n	if err == nil {"}}},
	{"a key's later events do not wait for its retry", []change{{"work.go", "		h.stopped = !it.over\n", ""}}},
}

// TestPlantedBugs plants each bug and counts the seeds that the simulation needs to see it.
//
//	POSTRIDER_PLANTED   1: all of them; or part of a name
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
			bin := relaytest.CompileTests(t, source(t), bug.changes, "-tags", "synctests")
			const most, block = 300, 20
			for start := 1; start <= most; start += block {
				if found := search(t, bin, start, block); found != "" {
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
	for _, bug := range plantedBugs {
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
func search(t *testing.T, bin string, start, n int) string {
	env := []string{fmt.Sprintf("POSTRIDER_SIM_START=%d", start), fmt.Sprintf("POSTRIDER_SIM_SEEDS=%d", n)}
	out, caught, err := mutation.Run(t.Context(), 2*time.Minute, env, bin, "-test.run", "TestSimulation$", "-test.failfast")
	require.NoError(t, err, "seeds from %d", start)
	if !caught {
		return ""
	}
	if found := promise.FindString(out); found != "" {
		return found
	}
	return "another failure: " + out[:min(len(out), 200)]
}
