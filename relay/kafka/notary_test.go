package kafka

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/tests/delay"
)

// TestGroup_LateNote: a note of a lane that the network brings late, after its second try has been answered, hides
// nothing of what a small transaction carries: neither between its offsets and its end, nor after.
func TestGroup_LateNote(t *testing.T) {
	t.Parallel()
	for name, keys := range map[string][]kmsg.Key{
		"the offsets": {kmsg.OffsetCommit, kmsg.TxnOffsetCommit},
		"the end":     {kmsg.EndTxn},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachKafka(t, func(t *testing.T, seed string) {
				late := &delay.Proxy{}
				late.Hold(keys...)
				k := newKeeper(t, &ownership{owner: map[int32]string{}}, "a")
				g := startGroup(t, seed, GroupOptions{Name: groupName(t), Table: "t", Lanes: 1, Flows: 1}, k, Options{Dial: late.Dial})
				until(t, 20*time.Second, "the lane is open", func() bool { return g.owns(0) })
				needsV2(t, g.Group)
				topic := newTopic(t, seed, 1, nil)
				var atEnd atomic.Pointer[func()]
				sending := &tap{fault: func(key int16) tapFault {
					if do := atEnd.Load(); do != nil && key == kmsg.EndTxn.Int16() {
						(*do)()
					}
					return tapPass
				}}
				s := openTx(t, seed, g.Group, Options{Dial: sending.dial})
				listed := func() int {
					var found []left
					var err error
					until(t, 20*time.Second, "nothing is pending", func() bool {
						found, err = g.offsetFetch(t.Context(), []int32{0}, true)
						return err == nil
					})
					return len(found[0].note.Sent)
				}

				until(t, 20*time.Second, "the owner's note is on its way", late.Holding) // a lane is owned a moment before
				wellSent(t, sendTx(t, s, row(topic, "k", "1", 0)))
				require.Equal(t, 1, listed())
				require.NoError(t, late.Deliver(t.Context()))
				require.Equal(t, 1, listed(), "after the end")

				late.Hold(keys...)
				k.mu.Lock()
				k.lows[0] = "5"
				k.mu.Unlock()
				g.keepLows([]int32{0})
				g.noteChanges(t.Context(), []int32{0})
				require.True(t, late.Holding(), "a note of where to read is still on its way")
				comes := func() { assert.NoError(t, late.Deliver(t.Context())) }
				atEnd.Store(&comes)
				wellSent(t, sendTx(t, s, row(topic, "k", "2", 0)))
				require.False(t, late.Holding())
				require.Equal(t, 2, listed(), "before the end")
				for _, records := range committedRecords(t, seed, g.topic) {
					require.Empty(t, records, "no progress record was written")
				}
			})
		})
	}
}
