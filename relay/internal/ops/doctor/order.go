package doctor

import (
	"context"
	"fmt"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
)

// hotKeyEvents keeps a handful of test events from looking like a hot key.
const hotKeyEvents = 200

// newestEvents looks for duplicates and ordering problems in the newest rows.
func (d *doctor) newestEvents(ctx context.Context) error {
	a := d.store.SQL()
	rows, err := a.Newest(ctx, event.Filter{Limit: sampleRows})
	if err != nil {
		return err
	}
	slices.Reverse(rows)
	d.seen = append(d.seen, rows...)
	if a.Columns.KafkaOffset == "" || a.Columns.KafkaPartition == "" || d.Config.Relay.AfterSend == "delete" {
		d.Skip(diagnosis.Say("the table does not record where events were published"), "order.partition-changed")
	}
	d.duplicateIDs(rows)
	if problem := ops.IDBlocks(a, rows); problem != "" && ops.OrdersByIDAlone(&d.Config.Config, a) {
		d.Add("order.id-blocks", problem, diagnosis.Say(ops.FixIDBlocks))
	}
	events := d.route(rows)
	d.unstableKeys(events)
	d.changedPartitions(events)
	d.hotKey(events)
	return nil
}

func (d *doctor) duplicateIDs(rows []event.EventRow) {
	first := map[string]event.RowID{}
	for _, e := range rows {
		if row, ok := first[e.ID]; ok && e.ID != "" {
			d.Add("duplicates.event-id", fmt.Sprintf("rows %s and %s both have event id %.100q", row, e.Row, e.ID),
				diagnosis.Say("compare the rows; if they are different events, consumers that deduplicate drop one, so write it again with an id of its own\n"+
					"make the service write unique ids, or map outbox.columns.event_id to a unique column"))
			return
		}
		first[e.ID] = e.Row
	}
}

// routed is an event with the topic and key of its record.
type routed struct {
	event.EventRow
	topic, key string
}

// route leaves out events whose partition does not depend on their key.
func (d *doctor) route(rows []event.EventRow) (events []routed) {
	router := d.Config.Router()
	for _, e := range rows {
		if to, failure := router.Route(&e.Event); failure == nil && to.Partition == nil && d.Config.Record.Partition == "" && !e.Discarded {
			r := routed{EventRow: e, topic: to.Topic}
			if to.Key != nil {
				r.key = *to.Key
			}
			events = append(events, r)
		}
	}
	return events
}

func (d *doctor) unstableKeys(events []routed) {
	previous := map[[3]string]routed{}
	for _, e := range events {
		aggregate := [3]string{e.topic, e.AggregateType, e.AggregateID}
		if p, ok := previous[aggregate]; ok && e.AggregateID != "" && p.key != e.key {
			d.Add("order.unstable-key", fmt.Sprintf("events %.100q and %.100q of aggregate %.100q have the keys %.100q and %.100q", p.ID, e.ID, e.AggregateID, p.key, e.key),
				diagnosis.Say("write one message key per aggregate, or leave it NULL to use the aggregate id"))
			return
		}
		previous[aggregate] = e
	}
}

func (d *doctor) changedPartitions(events []routed) {
	previous := map[[2]string]routed{}
	for _, e := range events {
		if e.Receipt == nil || e.key == "" || e.State != event.StateSent {
			continue
		}
		key := [2]string{e.topic + " " + e.Receipt.Topic, e.key}
		if p, ok := previous[key]; ok && p.Receipt.Partition != e.Receipt.Partition {
			d.Add("order.partition-changed", fmt.Sprintf("key %.100q: event %.100q went to partition %d and %.100q to partition %d", e.key, p.ID, p.Receipt.Partition, e.ID, e.Receipt.Partition),
				diagnosis.Say("check that consumers applied these events in order\nbefore adopting partitions or changing the partitioner, stop the relays and let consumers catch up"))
			return
		}
		previous[key] = e
	}
}

func (d *doctor) hotKey(events []routed) {
	counts := map[string]int{}
	for _, e := range events {
		counts[e.key]++
	}
	for key, n := range counts {
		if key != "" && n >= hotKeyEvents && 2*n > len(events) {
			d.Add("order.hot-key", fmt.Sprintf("key %.100q has %d of the newest %d events", key, n, len(events)),
				diagnosis.Say("key events by the smallest unit that needs ordering, such as the order instead of the merchant"))
		}
	}
}
