package progress

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/event"
)

// Held says that a parked or companion table has held rows, and for which outbox table.
type Held struct {
	// At is the database's time, in microseconds since 1970. Only a companion's record has it.
	At int64 `json:"at,omitempty"`
	// Rows has digests of a few rows of the outbox table.
	Rows map[event.RowID]string `json:"rows,omitempty"`
	// Storage changes when the outbox table is recreated, and also when it is rebuilt. Only a parked table's record has it.
	Storage string `json:"storage,omitempty"`
}

// HeldKey is the key and the header name of a table's Held, which is a record in the first lane.
func HeldKey(table string) string { return "held/" + table }

// HeldRecord returns the record of a Held in JSON. A nil one clears it.
func HeldRecord(topic, table string, held *Held) *kgo.Record {
	value, _ := json.Marshal(held) // Every field encodes.
	return &kgo.Record{Topic: topic, Partition: FirstLane, Key: []byte(HeldKey(table)), Value: Encode(nil),
		Headers: []kgo.RecordHeader{{Key: HeldKey(table), Value: value}}}
}
