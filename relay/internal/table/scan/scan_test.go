package scan

import (
	"math"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay"
)

// These tests cover the parts without I/O. The drivers' tests and relaytest.RunStore run the statements.

func TestIDs_KeepTheOrderOfSignedAndUnsignedColumns(t *testing.T) {
	t.Parallel()
	for ids, rows := range map[IDs][]relay.RowID{
		{}:               {"-9223372036854775808", "-1", "0", "1", "9223372036854775807"},
		{Unsigned: true}: {"0", "1", "9223372036854775808", "18446744073709551615"},
	} {
		var numbers []uint64
		for _, id := range rows {
			n, err := ids.Number(id)
			require.NoError(t, err)
			require.EqualValues(t, id, ids.Literal(n))
			numbers = append(numbers, n)
		}
		require.True(t, slices.IsSorted(numbers))
		_, err := ids.Number("1; DROP TABLE t")
		require.Error(t, err)
	}
}

func TestFloor_RisesOnlyOverWindowsWithoutEvents(t *testing.T) {
	t.Parallel()
	now, f := time.Unix(1e9, 0), floor{near: true}
	f.advance(window{}, true, now, slowRead-1)
	require.True(t, f.near)
	f.advance(window{}, true, now, slowRead)
	require.False(t, f.near, "a slow read has many rows before it")

	f.advance(window{end: 50_000}, true, now, time.Second)
	require.Equal(t, floor{end: 50_000}, f, "the next read has the same window")
	f.advance(window{end: 50_000}, false, now, time.Second)
	require.Zero(t, f, "the window's events are busy")
	f.advance(window{end: 50_000}, false, now, time.Second)
	require.Equal(t, floor{row: 50_000, nextSweep: now.Add(20 * time.Second)}, f)
}

func TestFloor_SweepsBelowAndDropsToWhatItFinds(t *testing.T) {
	t.Parallel()
	now, f := time.Unix(1e9, 0), floor{row: 50_000, near: true}
	f.advance(window{sweep: true, end: 20_000}, false, now, 0)
	require.EqualValues(t, 20_000, f.swept)
	f.advance(window{sweep: true, start: 20_000, end: 50_000}, false, now, 0)
	require.Equal(t, floor{row: 50_000, near: true, nextSweep: now.Add(checkPause)}, f, "the next sweep starts again")
	f.lower(60_000)
	require.EqualValues(t, 50_000, f.row)
	f.advance(window{sweep: true, start: 20_000, end: 30_000}, true, now, 0)
	require.Equal(t, floor{row: 20_000, nextSweep: now.Add(checkPause)}, f)
}

func testRow(number uint64, key string, size int) row {
	return row{number: number, event: relay.Event{Row: relay.RowID(strconv.FormatUint(number, 10)), Key: &key, Payload: make([]byte, size)}}
}

func batchOf(z *sizer, limit int, horizon uint64, rows ...row) (numbers []uint64, more bool) {
	batch, more := z.batch(&read{fetch: relay.Fetch{Limit: limit, MaxBytes: 10_000}, horizon: horizon, rows: rows})
	for i := range batch {
		numbers = append(numbers, batch[i].number)
	}
	return numbers, more
}

func TestBatch_IsAPrefixOfWhatAllPartsHaveReturned(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		limit   int
		horizon uint64
		want    []uint64
		more    bool
	}{
		"all":            {10, math.MaxUint64, []uint64{1, 2, 9}, false},
		"limit":          {2, math.MaxUint64, []uint64{1, 2}, true},
		"a part is full": {10, 2, []uint64{1, 2}, true},
	} {
		got, more := batchOf(&sizer{}, c.limit, c.horizon, testRow(9, "a", 1), testRow(2, "a", 1), testRow(1, "a", 1), testRow(2, "a", 1))
		require.Equal(t, c.want, got, name)
		require.Equal(t, c.more, more, name)
	}
}

func TestBatch_ALargeEventGoesAloneTheSecondTimeUnlessItsKeyIsAhead(t *testing.T) {
	t.Parallel()
	for key, second := range map[string]uint64{"other": 2, "small": 1} {
		z := &sizer{}
		for _, want := range []uint64{1, second} {
			got, more := batchOf(z, 10, math.MaxUint64, testRow(1, "small", 1), testRow(2, key, 20_000), testRow(3, "small", 1))
			require.Equal(t, []uint64{want}, got, key)
			require.True(t, more)
		}
	}
}
