package scan

import (
	"math"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

// These tests cover the parts without I/O. The drivers' tests and relaytest.RunStore run the statements.

func TestIDs_KeepTheOrderOfSignedAndUnsignedColumns(t *testing.T) {
	t.Parallel()
	for ids, rows := range map[IDs][]event.RowID{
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

func testRow(number uint64, key string, size int) row {
	return row{number: number, event: event.Event{Row: event.RowID(strconv.FormatUint(number, 10)), Key: &key, Payload: make([]byte, size)}}
}

func batchOf(z *sizer, limit int, horizon uint64, rows ...row) (numbers []uint64, more bool) {
	batch, more := z.batch(&read{fetch: event.Fetch{Limit: limit, MaxBytes: 10_000}, horizon: horizon, rows: rows})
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

func TestSkips_LeaveOutTheLongestSpansAndNothingBetweenThem(t *testing.T) {
	t.Parallel()
	table, k := &Table{IDs: IDs{Unsigned: true}}, skips{}
	table.ID = "id"
	render := func() string {
		k.render(table, Limits{SpanRows: 5, Spans: 2})
		return k.where
	}
	k.replace(0, 100, []span{{10, 19, 10, false}, {21, 26, 6, false}, {30, 33, 4, false}, {90, 100, 3, false}})
	require.Equal(t, " AND (id BETWEEN 0 AND 9 OR id BETWEEN 20 AND 20 OR id > 26)", render())
	k.replace(101, 200, []span{{101, 200, 50, false}})
	require.Equal(t, " AND (id BETWEEN 0 AND 9 OR id BETWEEN 20 AND 89 OR id > 200)", render(), "adjacent spans count as one")
	k.replace(0, 149, []span{{0, 120, 100, false}})
	require.Equal(t, " AND id > 120 AND (id BETWEEN 121 AND 149 OR id > 200)", render())
	k.replace(0, math.MaxUint64, nil)
	require.Empty(t, render())
}

func TestBatch_MergesScheduledRowsByTheirDueTimes(t *testing.T) {
	t.Parallel()
	at := func(number uint64, created, due int64) row {
		r := testRow(number, "k", 1)
		if r.event.CreatedAt = time.Unix(created, 0); due > 0 {
			r.event.NotBefore, r.scheduled = time.Unix(due, 0), true
		}
		return r
	}
	for name, c := range map[string]struct {
		horizon       uint64
		moreScheduled bool
		want          []uint64
	}{
		"all":                 {math.MaxUint64, false, []uint64{3, 2, 4, 1, 5}},
		"more other rows":     {3, false, []uint64{3}},
		"more scheduled rows": {math.MaxUint64, true, []uint64{3, 2, 4, 1}},
	} {
		r := &read{horizon: c.horizon, moreScheduled: c.moreScheduled, rows: []row{at(1, 1, 40), at(2, 1, 20), at(3, 1, 0), at(4, 30, 0), at(5, 40, 0)}}
		r.order()
		var got []uint64
		for _, next := range r.rows {
			got = append(got, next.number)
		}
		require.Equal(t, c.want, got, name)
	}
}
