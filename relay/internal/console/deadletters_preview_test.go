package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
)

// park writes the dead letter of a key's nth event as the Go consumer does. Its id is the key and n.
func (f deadLetterFixture) park(key string, n int, class string) {
	r := &kgo.Record{Topic: "points.dead", Key: []byte(key), Value: []byte("{}"), Timestamp: f.now}
	for _, h := range [][2]string{{consumer.HeaderGroup, "points"}, {consumer.HeaderTopic, "orders"}, {consumer.HeaderPartition, "0"},
		{consumer.HeaderOffset, fmt.Sprint(n)}, {consumer.HeaderEventID, fmt.Sprintf("%.1s%d", key, n)}, {consumer.HeaderClass, class},
		{consumer.HeaderReason, "no such account"}, {consumer.HeaderAttempts, "1"}, {consumer.HeaderFirst, ""}, {consumer.HeaderLast, ""}} {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h[0], Value: []byte(h[1])})
	}
	f.must(f.client.ProduceSync(f.t.Context(), r).FirstErr())
}

// letters returns the event ids of the records in a state.
func (f deadLetterFixture) letters(state string) string {
	var list deadLetterList
	f.get("/api/v1/deadletters?group=points&state=" + state).want(200).decode(&list)
	var ids []string
	for _, l := range list.Letters {
		ids = append(ids, *l.EventID)
	}
	return strings.Join(ids, " ")
}

func TestDeadLetterActionsLeaveUnselectedFollowersOpen(t *testing.T) {
	t.Parallel()
	for _, verb := range []string{"discard", "replay"} {
		for _, selection := range []string{"id=0:0", "id=a1", "class=permanent", "key=a&limit=1"} {
			t.Run(verb+" "+selection, func(t *testing.T) {
				f := newDeadLetterFixture(t)
				f.park("a", 1, "permanent")
				f.park("a", 2, "behind")
				f.park("a", 3, "behind")
				j := f.finish(f.plan(verb + "-letters?group=points&" + selection))
				require.Equal(t, "a2 a3", f.letters("open"))
				require.Equal(t, "a1", f.letters(verb+"ed"))
				require.Contains(t, j.Warnings[0], `"a"`)
			})
		}
	}
}

func TestOnlyAReplayFreesAKeyThatWasWrittenToAfterItsPreview(t *testing.T) {
	t.Parallel()
	for verb, open := range map[string]string{"discard": "a2", "replay": ""} {
		t.Run(verb, func(t *testing.T) {
			f := newDeadLetterFixture(t)
			f.park("a", 1, "permanent")
			p := f.plan(verb + "-letters?group=points&key=a")
			f.park("a", 2, "behind")
			j := f.finish(p)
			require.Equal(t, open, f.letters("open"))
			require.Len(t, j.Warnings, 1, "it says what became of the later event")
			require.Equal(t, map[string]string{"discard": "1", "replay": "2"}[verb], f.query("SELECT events FROM outbox_audit"))
		})
	}
}

func TestReplayDoesNotTakeAnEarlierRecordThatItsPreviewLacked(t *testing.T) {
	f := newDeadLetterFixture(t)
	f.park("a", 2, "behind")
	p := f.plan("replay-letters?group=points&id=a2")
	f.park("a", 1, "permanent")
	require.Equal(t, jobFailed, f.finish(p).State)
	require.Equal(t, "a2 a1", f.letters("open"))
}

func TestOnlySelectedKeysAreSaidToStayBlocked(t *testing.T) {
	f := newDeadLetterFixture(t)
	f.park("e", 1, "permanent")
	f.park("e", 2, "behind")
	f.park("f", 3, "permanent")
	require.Equal(t, []string{`these keys stay blocked until you also replay or discard their later records: "e"`},
		f.plan("discard-letters?group=points&class=permanent").Warnings)
	p := f.plan("discard-letters?group=points&id=f3")
	require.Empty(t, p.Warnings)
	require.Empty(t, f.finish(p).Warnings)
}
