// Package progress defines everything that relays store in Kafka about an outbox: the records of the control topic, and
// the metadata of its group's offsets. It does no I/O.
//
// Progress is the list of rows whose events Kafka has committed, but which the table may not show as sent yet. It is
// committed in the same transaction as the events, either as a record or inline in the offset metadata, and a lane's next
// owner marks those rows instead of sending them again.
//
// These formats are permanent, and relays of different releases read each other's. Every record has a value that Decode
// accepts, so a new kind of record is an empty list with a header.
package progress

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/event"
)

// The checkpoint and the binding are records in the first lane. Unlike offsets, compacted records do not expire.
const (
	FirstLane int32 = 0
	// CheckpointKey is the key and the header name of the log reader's position.
	CheckpointKey = "checkpoint"
	// BindingKey is the key and the header name of the lineage.Binding.
	BindingKey = "binding"
	// TransactionHeader holds the transactional id under which a record was written.
	TransactionHeader = "transaction"
)

// SlotKey is the key of a transaction's progress record. Under compaction it replaces the record of the slot's previous
// transaction, or of the lane's previous owner, and the rows of both are marked by then. So a lane has few keys however
// many relays come and go, and compaction never removes a list that is still needed.
//
// A transaction without rows, which holds copies for the dead-letter topic, is not fenced by its lane. It therefore has
// keys of its own. So has each further part of a list that was Split.
func SlotKey(flow, slot int, hasRows bool, part int) string {
	key := fmt.Sprintf("%d/%d", flow, slot)
	if !hasRows {
		key = "copies/" + key
	}
	if part > 0 {
		key += fmt.Sprintf("/%d", part)
	}
	return key
}

// Record returns a progress record of a transaction.
func Record(topic string, lane int32, key, transactionalID string, rows []event.SentRow, at time.Time) kgo.Record {
	return kgo.Record{Topic: topic, Partition: lane, Timestamp: at, Key: []byte(key), Value: Encode(rows),
		Headers: []kgo.RecordHeader{{Key: TransactionHeader, Value: []byte(transactionalID)}}}
}

// CheckpointRecord returns the record of a log position.
func CheckpointRecord(topic, transactionalID string, checkpoint []byte) kgo.Record {
	r := Record(topic, FirstLane, CheckpointKey, transactionalID, nil, time.Now())
	r.Headers = append(r.Headers, kgo.RecordHeader{Key: CheckpointKey, Value: checkpoint})
	return r
}

// BindingRecord returns the record of a lineage.Binding in JSON.
func BindingRecord(topic string, binding []byte) *kgo.Record {
	return &kgo.Record{Topic: topic, Partition: FirstLane, Key: []byte(BindingKey), Value: Encode(nil),
		Headers: []kgo.RecordHeader{{Key: BindingKey, Value: binding}}}
}

// UnmarkedRecord returns the record of one published row that the table refuses to mark. It is keyed by row and event, so
// compaction, a delayed request or a former owner can only replace it with the same fact. It needs no transaction.
func UnmarkedRecord(topic string, lane int32, row event.SentRow) *kgo.Record {
	return &kgo.Record{Topic: topic, Partition: lane, Key: fmt.Appendf(nil, "unmarked/%s/%x", row.Row, row.Event), Value: Encode([]event.SentRow{row})}
}

// Header returns the value of a record's header, or nil.
func Header(r *kgo.Record, name string) []byte {
	for _, h := range r.Headers {
		if h.Key == name {
			return h.Value
		}
	}
	return nil
}
