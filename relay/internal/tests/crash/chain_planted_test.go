//go:build unix

package crash

import (
	"os"
	"strings"
	"testing"
)

// chainBugs are in the consumers, so in what the parts of a chain run.
var chainBugs = []planted{
	{"the note is not in the handler's transaction", []change{{"../inbox/consumer/work.go",
		"\tfresh, err = c.fence.Apply(ctx, in, j.record, handle)\n", `	_ = in
	note, err := c.o.DB.BeginTx(ctx, c.o.TxOptions)
	if err != nil {
		return false, trouble("begin transaction", err)
	}
	fresh, err = c.fence.Apply(ctx, note, j.record, func(context.Context) error { return nil })
	if err = errors.Join(err, note.Commit()); err != nil || !fresh {
		return false, err
	}
	err = handle(ctx)
`}}, "TestChain$/postgres"},
	{"offsets are committed before the handler's transaction", []change{{"../inbox/consumer/partition.go",
		"\t\tp.queue(it)\n\t}\n\tp.bytes", "\t\tp.queue(it)\n\t\tit.done = true\n\t}\n\tp.bytes"}}, "TestChain$/postgres"},
	{"events of a key are handled side by side", []change{{"../inbox/consumer/partition.go",
		"key := string(it.record.Key)\n", "key := string(it.record.Key) + string(rune(it.offset))\n"}}, "TestChain$/postgres"},
	{"repetitions are not told", []change{{"../inbox/consumer/work.go",
		"\tfresh, err = c.fence.Apply(ctx, in, j.record, handle)\n", "\t_ = in\n\tfresh, err = true, handle(ctx)\n"}}, "TestChain$/postgres"},
	{"later events of a key do not wait for what is parked", []change{{"../inbox/consumer/parked.go",
		"\tfound, err := exists(query, args...)\n", "\tfound, err := false, error(nil)\n\t_, _ = query, args\n"}}, "TestChain$/mysql"},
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
