package txn

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
)

// fitsInline reports whether the transaction has few enough rows, and nothing else. The outcome for a dead-letter copy
// could not be read from the metadata once its lane has gone to another relay.
func (x *transaction) fitsInline() bool {
	// Under v1 the metadata proves nothing: a delayed commit can overwrite it, and Kafka 3 can return that of an
	// uncommitted transaction (KAFKA-17507).
	if x.control.Protocol() == control.V1 {
		return false
	}
	sizes := make(map[int32]int, len(x.rowLanes))
	for n := range x.messages {
		r := &x.recs[x.messages[n].Index]
		if sizes[r.Lane] += progress.RowOverhead/2 + len(r.Row) + len(r.Topic); r.Row == "" || sizes[r.Lane] > progress.MaxInline {
			return false
		}
	}
	return len(x.rowLanes) > 0
}

// addInline reports false if the transaction must write progress records instead.
func (x *transaction) addInline() bool {
	if !x.small {
		return false
	}
	lists := make(map[int32]string, len(x.rowLanes))
	for lane, rows := range x.rows() {
		lists[lane] = progress.EncodeInline(rows)
	}
	x.inline = x.lanes.AddInline(lists)
	return x.inline != 0
}

// rows returns the progress of each lane, once the messages are acknowledged.
func (x *transaction) rows() map[int32][]event.SentRow {
	counts := make(map[int32]int, len(x.rowLanes))
	for n := range x.messages {
		if r := &x.recs[x.messages[n].Index]; r.Row != "" {
			counts[r.Lane]++
		}
	}
	rows := make(map[int32][]event.SentRow, len(x.rowLanes))
	for lane, n := range counts {
		rows[lane] = make([]event.SentRow, 0, n)
	}
	for n := range x.messages {
		m := &x.messages[n]
		if r := &x.recs[m.Index]; r.Row != "" {
			rows[r.Lane] = append(rows[r.Lane], event.SentRow{Row: r.Row, Event: r.Event, Receipt: m.Receipt()})
		}
	}
	return rows
}

// progressLanes are the lanes that get a progress record. A transaction of dead-letter copies has no rows, but needs a
// record too, from which an unknown outcome can be read.
func (x *transaction) progressLanes() []int32 {
	if len(x.rowLanes) > 0 {
		return x.rowLanes
	}
	return []int32{x.recs[x.messages[0].Index].Lane}
}

// progressRecords returns one record for each lane, or several if its rows do not fit.
func (x *transaction) progressRecords() (records []message) {
	rows, now := x.rows(), time.Now()
	limit := x.conn.Config.BatchLimit(min(progress.MaxRecord, cmp.Or(x.conn.LoweredLimit(), progress.MaxRecord)), x.control.Name, x.id) - progress.RecordOverhead - len(x.id)
	for _, lane := range x.progressLanes() {
		for n, part := range progress.Split(rows[lane], limit) {
			key := progress.SlotKey(x.flow, x.slot.number, len(x.rowLanes) > 0, n)
			m := controlMessage(progress.Record(x.control.Name, lane, key, x.id, part, now))
			m.Size = len(m.Record.Value) + len(key) + len(progress.TransactionHeader) + len(x.id)
			records = append(records, m)
		}
	}
	return records
}

func controlMessage(r kgo.Record) message {
	return message{Message: topics.Message{Context: context.Background(), Record: r}}
}

func (x *transaction) writeProgress(ctx context.Context) error {
	if x.small && len(x.rowLanes) > 1 { // begin expected inline progress, and left out the lanes. Their leaders would collide.
		limited, cancel := x.step(ctx)
		defer cancel()
		if err := x.addPartitions(limited, map[string][]int32{x.control.Name: x.rowLanes}); err != nil {
			return fmt.Errorf("add the lanes of %s to a transaction: %w", x.control.Name, err)
		}
	}
	x.records, x.controlTopicID = x.progressRecords(), x.control.ID()
	var queues []*queue
	for n := range x.records {
		lane := x.records[n].Record.Partition
		if n == 0 || lane != x.records[n-1].Record.Partition {
			queues = append(queues, &queue{to: topics.Partition{Topic: x.control.Name, Number: lane}, batchLimit: progress.MaxRecord})
		}
		last := queues[len(queues)-1]
		last.messages = append(last.messages, &x.records[n])
	}
	timedOut, err := x.deliver(ctx, queues)
	if timedOut {
		err = context.DeadlineExceeded
	}
	if err != nil {
		return fmt.Errorf("write progress to %s: %w", x.control.Name, err)
	}
	if x.recordsAdded = len(x.rowLanes) > 0; x.recordsAdded {
		for n := range x.records {
			x.lanes.AddRecord(x.records[n].Record.Partition, x.records[n].Record.Offset)
		}
	}
	return nil
}

// removeProgress takes the progress of a transaction that will not commit out of the ledger.
func (x *transaction) removeProgress() {
	if x.inline != 0 {
		x.lanes.RemoveInline(x.rowLanes, x.inline)
	}
	for n := 0; x.recordsAdded && n < len(x.records); n++ {
		x.lanes.RemoveRecord(x.records[n].Record.Partition, x.records[n].Record.Offset)
	}
	x.inline, x.recordsAdded = 0, false
}

// onMarked returns the function that the engine calls for each row once it is marked. The last call removes the progress
// from the ledger, and frees the slot. The function does not refer to the transaction, which holds the payloads.
func (x *transaction) onMarked() func() {
	var unmarked atomic.Int64
	for n := range x.messages {
		if x.recs[x.messages[n].Index].Row != "" {
			unmarked.Add(1)
		}
	}
	if unmarked.Load() == 0 {
		x.free <- x.slot
		return nil
	}
	records := make([]event.Receipt, len(x.records))
	for n := range x.records {
		records[n] = x.records[n].Receipt()
	}
	p, s, lanes, inline := x.Producer, x.slot, x.rowLanes, x.inline
	if inline != 0 {
		p.free <- s // Its next transaction replaces no record.
	}
	return func() {
		if unmarked.Add(-1) > 0 {
			return
		}
		if inline != 0 {
			p.lanes.RemoveInline(lanes, inline)
			return
		}
		for _, at := range records {
			p.lanes.RemoveRecord(at.Partition, at.Offset)
		}
		p.free <- s
	}
}
