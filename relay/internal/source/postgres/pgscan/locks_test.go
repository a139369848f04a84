package pgscan

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSnapshot_Unfinished(t *testing.T) {
	t.Parallel()
	const high = uint64(7) << 32
	s := parseSnapshot("30064771572:30064771582:30064771572,30064771575")
	require.Equal(t, high+510, s.xmax)
	for xid, want := range map[uint32]bool{500: true, 503: true, 501: false, 509: false, 510: true, 600: true} {
		require.Equal(t, want, s.unfinished([]uint32{xid}), "xid %d", xid)
	}
	require.True(t, s.unfinished(nil), "it has written nothing")
	require.True(t, s.unfinished([]uint32{501, 503}), "a subtransaction has ended, the transaction has not")
	require.False(t, parseSnapshot("rubbish").unfinished([]uint32{1}), "an unreadable snapshot causes another read")
	wrapped := parseSnapshot("4294967290:4294967300:")
	require.True(t, wrapped.unfinished([]uint32{5}), "an xid after the wrap has not begun")
	require.False(t, wrapped.unfinished([]uint32{4294967295}))
}

func TestGapGroup_Refresh(t *testing.T) {
	t.Parallel()
	open := snapshot{xmax: 100, running: []uint64{7, 8, 9}}
	g := gapGroup{holders: []string{"2/1/1", "3/1/1"}}
	still := &Locks{snapshot: open, holders: map[string][]uint32{"2/1/1": {7}, "3/1/1": nil, "9/9/9": {9}}}
	require.False(t, g.refresh(still))
	require.Len(t, g.holders, 2)
	require.True(t, g.refresh(&Locks{snapshot: open, holders: map[string][]uint32{"2/1/1": {7}, "-1/8/0": {8}}}), "one is gone")
	require.Equal(t, []string{"-1/8/0", "2/1/1"}, g.holders, "it may have been prepared")
	require.True(t, g.refresh(&Locks{snapshot: snapshot{xmax: 100, running: []uint64{8}}, holders: map[string][]uint32{"2/1/1": {7}, "-1/8/0": {8}}}),
		"visible, though its lock is still there")
	require.True(t, g.refresh(&Locks{snapshot: open, holders: map[string][]uint32{"-1/5/0": {5}}}))
	require.Equal(t, []string{"-1/5/0"}, g.holders)
	require.True(t, g.refresh(&Locks{snapshot: open, holders: map[string][]uint32{"-1/6/0": {6}}}))
	require.Empty(t, g.holders, "a prepared transaction that is gone has ended")
	g.holders = []string{"2/1/1"}
	prepared := &Locks{snapshot: open, holders: map[string][]uint32{"2/1/0": {7}, "2/11/0": {8}}}
	require.True(t, g.refresh(prepared))
	require.Equal(t, []string{"2/1/0"}, g.holders, "it was prepared")
	require.False(t, g.refresh(prepared))
	require.True(t, g.refresh(&Locks{snapshot: open, holders: map[string][]uint32{"-1/7/0": {7}}}))
	require.Equal(t, []string{"-1/7/0"}, g.holders, "the server has restarted")
}
