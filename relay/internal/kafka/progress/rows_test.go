package progress

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/postrider/postrider/relay/internal/event"
)

func TestEncode_RoundTrips(t *testing.T) {
	t.Parallel()
	row := rapid.OneOf(rapid.StringMatching(`[1-9][0-9]{0,18}`), rapid.StringMatching(`[0-9a-f-]{1,36}`), rapid.StringMatching(`0[0-9]{0,3}`))
	rapid.Check(t, func(t *rapid.T) {
		sent := rapid.SliceOf(rapid.Custom(func(t *rapid.T) event.SentRow {
			return event.SentRow{Row: event.RowID(row.Draw(t, "row")), Event: rapid.Uint64().Draw(t, "event"), Receipt: event.Receipt{
				Topic:     rapid.SampledFrom([]string{"orders", "a", strings.Repeat("x", 249)}).Draw(t, "topic"),
				Partition: rapid.Int32Min(0).Draw(t, "partition"), Offset: rapid.Int64Min(0).Draw(t, "offset")}}
		})).Draw(t, "sent")
		got, err := Decode(Encode(sent))
		require.NoError(t, err)
		require.ElementsMatch(t, sent, got)
	})
}

func TestEncode_TakesUnder20BytesARow(t *testing.T) {
	t.Parallel()
	sent := make([]event.SentRow, 2000)
	for i := range sent {
		sent[i] = event.SentRow{Row: event.RowID("1000000000" + string(rune('0'+i%10))), Event: uint64(i) << 40, Receipt: event.Receipt{Topic: "orders", Partition: 7, Offset: 1 << 30}}
	}
	require.Less(t, len(Encode(sent)), 2000*20)
}

func TestSplit_KeepsEachPartWithinTheLimit(t *testing.T) {
	t.Parallel()
	for _, topics := range []int{1, 5000} {
		var rows []event.SentRow
		for i := range 40_000 {
			rows = append(rows, event.SentRow{Row: event.RowID(strings.Repeat("x", i%64)), Event: uint64(i),
				Receipt: event.Receipt{Topic: fmt.Sprintf("%0200d", i%topics), Partition: 1 << 30, Offset: 1 << 60}})
		}
		var all []event.SentRow
		parts := Split(rows, MaxRecord-1024)
		require.Greater(t, len(parts), 1)
		for _, part := range parts {
			require.Less(t, len(Encode(part)), MaxRecord)
			all = append(all, part...)
		}
		require.Equal(t, rows, all)
	}
	require.Len(t, Split(nil, MaxRecord), 1, "a transaction without rows has a record too")
}

func FuzzDecode(f *testing.F) {
	f.Add(Encode([]event.SentRow{{Row: "17", Event: 5, Receipt: event.Receipt{Topic: "orders", Partition: 2, Offset: 9}}, {Row: "x"}}))
	f.Add([]byte{})
	f.Add([]byte{1, 0xff, 0xff, 0xff, 0xff, 0x0f})
	f.Fuzz(func(t *testing.T, b []byte) {
		sent, err := Decode(b)
		if err != nil {
			return
		}
		again, err := Decode(Encode(sent))
		if err != nil || len(again) != len(sent) {
			t.Fatalf("%d rows, then %d: %v", len(sent), len(again), err)
		}
	})
}
