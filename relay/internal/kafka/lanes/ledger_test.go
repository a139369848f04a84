package lanes

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestLedger_OffsetIsTheOldestUnmarkedRecord(t *testing.T) {
	t.Parallel()
	o := offlineGroup(settings.Config{}, discard).Ownership
	offset := func() int64 { return o.Offset(0).Offset }
	require.EqualValues(t, -1, offset(), "the lane is not owned")
	o.beginClaim([]event.TakenLane{{Lane: 0}}, map[int32]control.Edge{0: {Offset: 40}})
	require.EqualValues(t, 40, offset())
	for _, at := range []int64{44, 41, 47} {
		o.AddRecord(0, at)
	}
	require.True(t, slices.IsSorted(o.lane(0).ledger.records))
	require.EqualValues(t, 41, offset())
	for _, step := range []struct{ remove, want int64 }{{44, 41}, {41, 47}, {47, 48}, {12, 48}} { // 12 is a previous owner's.
		o.RemoveRecord(0, step.remove)
		require.Equal(t, step.want, offset(), "after removing %d", step.remove)
	}
}

func TestLedger_SkipsABindingRecordButNoProgress(t *testing.T) {
	t.Parallel()
	g := offlineGroup(settings.Config{}, discard)
	skip := func(offset int64) int64 {
		g.SkipBinding(offset)
		return g.Ownership.Offset(0).Offset
	}
	require.EqualValues(t, -1, skip(0), "the lane is not owned")
	g.Ownership.beginClaim([]event.TakenLane{{Lane: 0}}, map[int32]control.Edge{0: {Offset: 0}})
	require.EqualValues(t, 1, skip(0))
	require.EqualValues(t, 1, skip(0), "it is skipped already")
	require.EqualValues(t, 1, skip(2), "offset 1 may hold progress")
	g.Ownership.AddRecord(0, 1)
	require.EqualValues(t, 1, skip(2), "the rows at offset 1 are unmarked")
}

// The metadata takes a transaction's rows only while it has room, and while no commit of the committer could hide them.
func TestLedger_InlineProgressIsBounded(t *testing.T) {
	t.Parallel()
	var log kafkatest.Log
	o := offlineGroup(settings.Config{}, log.Logger()).Ownership
	both := []int32{0, 1}
	add := func(lanes ...int32) uint64 {
		lists := map[int32]string{}
		for _, lane := range lanes {
			lists[lane] = strings.Repeat("x", 500)
		}
		return o.AddInline(lists)
	}
	require.Zero(t, add(0), "the lane is not owned")
	o.beginClaim([]event.TakenLane{{Lane: 0}, {Lane: 1}}, nil)
	o.member, o.lane(0).phase = control.Member{ID: "m", Generation: 1}, owned
	require.Zero(t, add(0, 1), "lane 1 is still being claimed")
	require.Empty(t, o.lane(0).ledger.inline, "all lanes take their list, or none does")
	o.lane(1).phase = owned
	o.beginCommit([]int32{0}, nil)
	require.Zero(t, add(0), "the pending commit could hide it")
	o.endCommit(nil)

	first := add(0, 1)
	require.NotZero(t, first)
	require.True(t, o.HasInline(0, first))
	require.NotEmpty(t, o.lane(0).ledger.uncommitted)
	_, commits := o.beginCommit(both, nil)
	require.Empty(t, commits, "the committer leaves out lanes with an open transaction")
	o.ConfirmInline(both, first)
	require.Empty(t, o.lane(0).ledger.uncommitted)
	require.Len(t, progress.ParseMetadata(o.Offset(0).Metadata).Inline, 1)

	n := 1
	for ; add(0) != 0; n++ {
		require.LessOrEqual(t, len(o.Offset(0).Metadata), progress.MaxMetadata)
	}
	require.Greater(t, n, 4)
	o.RemoveInline(both, first)
	require.False(t, o.HasInline(0, first))
	last := add(0)
	require.NotZero(t, last, "marked rows make room")
	o.DisableInline()
	require.Zero(t, add(1))
	require.True(t, log.Has("offset.metadata.max.bytes"))
	o.evict()
	require.False(t, o.HasInline(0, last), "another relay may have committed to the lane")
}

func TestLedger_IdleLanesShareACommitBesideTraffic(t *testing.T) {
	t.Parallel()
	const idle, overdue = 300 * time.Millisecond, 2 * time.Second
	for name, c := range map[string]struct {
		since []time.Duration // each lane's last transaction
		want  []int32
	}{
		"the outbox is quiet":     {[]time.Duration{idle, idle}, []int32{0, 1}},
		"all lanes are busy":      {[]time.Duration{0, 0}, nil},
		"another lane is busy":    {[]time.Duration{0, idle}, nil},
		"an idle lane is overdue": {[]time.Duration{0, idle, overdue}, []int32{1, 2}},
	} {
		synctest.Test(t, func(t *testing.T) {
			o := offlineGroup(settings.Config{}, discard).Ownership
			for n, since := range c.since {
				*o.lane(int32(n)) = lane{phase: owned, ledger: &ledger{outdated: true, writtenAt: time.Now().Add(-since)}}
			}
			require.ElementsMatch(t, c.want, o.takeOutdated(), name)
			require.Equal(t, len(c.want) < len(c.since), len(o.outdated) > 0, "%s: another call is scheduled for the rest", name)
			time.Sleep(idle)
			require.Len(t, o.takeOutdated(), len(c.since)-len(c.want), "%s: the rest follows once the traffic ends", name)
		})
	}
}
