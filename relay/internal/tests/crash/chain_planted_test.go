//go:build unix

package crash

import (
	"os"
	"strings"
	"testing"
)

// chainBugs are in the consumers, so in what the parts of a chain run.
var chainBugs = []planted{
	{"the note is not in the handler's transaction", []change{{"../inbox/consumer/attempt.go",
		"\thandled := false\n", `	if note, err := t.DB.BeginTx(ctx, t.TxOptions); err == nil {
		defer func() { _ = note.Rollback() }()
		if d.fresh, err = t.Fence.Apply(ctx, note, d.record, doNothing); err != nil || !d.fresh {
			return err
		}
		if err := note.Commit(); err != nil {
			return err
		}
		return t.handle(ctx, one)
	}
	handled := false
`}}, "TestChain$/postgres"},
	{"offsets are committed before the handler's transaction", []change{{"../internal/backlog/backlog.go",
		"\tq.add(it)\n", "\tq.add(it)\n\tit.finished = true\n\tq.settle()\n"}}, "TestChain$/postgres"},
	{"events of a key are handled side by side", []change{{"../internal/backlog/backlog.go",
		"name := string(it.Record.Key)\n", "name := string(it.Record.Key) + string(rune(it.offset))\n"}}, "TestChain$/postgres"},
	{"repetitions are not told", []change{{"../inbox/consumer/attempt.go",
		"d.fresh = !d.hasID();", "d.fresh = true;"}}, "TestChain$/postgres"},
	{"later events of a key do not wait for what is parked", []change{{"../inbox/consumer/parked_lookup.go",
		"behind && a.OnFailure == Park", "false"}}, "TestChain$/mysql"},
}

// TestPlantedBugs_Chain plants one bug after the other in the parts of a chain. POSTRIDER_PLANTED is as for TestPlantedBugs.
func TestPlantedBugs_Chain(t *testing.T) {
	which := os.Getenv("POSTRIDER_PLANTED")
	if which == "" {
		t.Skip("set POSTRIDER_PLANTED=1 to plant bugs in the consumer and see them found (takes minutes)")
	}
	for _, bug := range chainBugs {
		if which != "1" && !strings.Contains(bug.name, which) {
			continue
		}
		t.Run(bug.name, func(t *testing.T) {
			mustFail(t, bug.compile(t, "test", "-c", "./internal/tests/crash"), bug.seenBy)
		})
	}
}
