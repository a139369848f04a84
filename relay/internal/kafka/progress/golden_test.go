package progress

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db/position"
	"github.com/postrider/postrider/relay/internal/source/lineage"
)

// The values in this file were recorded from a released relay. Other releases read them, so they must never change.

var goldenRows = []event.SentRow{
	{Row: "1000", Event: 1, Receipt: event.Receipt{Topic: "orders", Partition: 2, Offset: 300}},
	{Row: "998", Event: 1<<63 + 5, Receipt: event.Receipt{Topic: "users", Partition: 0, Offset: 1 << 40}},
	{Row: "007", Event: 3, Receipt: event.Receipt{Topic: "orders", Partition: 11, Offset: 0}},
}

func TestRows_KeepTheirStoredFormat(t *testing.T) {
	t.Parallel()
	for stored, rows := range map[string][]event.SentRow{
		"0102066f72646572730575736572730300d00f00000000000000010002ac02000380000000000000050100808080808020033030370000000000000003000b00": goldenRows,
		"010000": nil,
	} {
		value := Encode(rows)
		require.Equal(t, stored, hex.EncodeToString(value))
		decoded, err := Decode(value)
		require.NoError(t, err)
		require.Equal(t, rows, decoded)
	}
}

func TestMetadata_KeepsItsStoredFormat(t *testing.T) {
	t.Parallel()
	const stored = `{"format":1,"relay":"a","table":"PostgreSQL 1, database shop, table outbox",` +
		`"origin":{"server":"s","since":5,"addresses":"x y","last":{"row":"1000","event":9}},` +
		`"run":"a-01020304","member":"m","flows":2,"low":"990","at":1700000000000,"unmarked":{"events":1,"oldest":"7"},` +
		`"sent":[{"n":4,"l":"AQEGb3JkZXJzAQDQDwAAAAAAAAABAAKsAg"}]}`
	origin := &position.Origin{Server: "s", Since: 5, Addresses: "x y"}
	origin.Last.Row, origin.Last.Event = "1000", 9
	full := Metadata{
		Format: Format, Binding: lineage.Binding{Relay: "a", Table: "PostgreSQL 1, database shop, table outbox", Origin: origin},
		Run: "a-01020304", Member: "m", Flows: 2, Low: "990", At: 1700000000000,
		Unmarked: Unmarked{Events: 1, Oldest: "7"}, Inline: []Inline{{Number: 4, Rows: EncodeInline(goldenRows[:1])}},
	}
	for text, m := range map[string]Metadata{stored: full, `{"format":1,"relay":"","table":"","run":""}`: {Format: Format}} {
		require.Equal(t, text, m.Encode())
		require.Equal(t, m, ParseMetadata(text))
	}
	rows, err := ParseMetadata(stored).Rows()
	require.NoError(t, err)
	require.Equal(t, goldenRows[:1], rows)
}
