package crashtest

import (
	"fmt"
	"slices"
)

// Chain is what a run of producers, relays and consumers left behind in the consumers' hands. What the relays left is
// a History.
type Chain struct {
	Ledger   []Entry
	Effects  []Effect         // in the order in which they were written
	Produced map[string]int64 // what the producers' database says of each key's balance
	Consumed map[string]int64 // what the consumers' database says of it
	Letters  []Letter         // every one that ever was in the dead-letter topic
	Open     []string         // event ids of letters that nobody has dealt with
	Parked   []string         // event ids that the consumers still take for parked
	Read     []Reading
}

// Effect is one row that the handler wrote in the transaction of an event.
type Effect struct {
	EventID string
	Key     string
	Version int64
}

// Letter is one record of the dead-letter topic.
type Letter struct {
	EventID string
	Key     string
	Version int64
	Meant   bool // its handler was made to fail
	Behind  bool // it only followed an earlier one of its key
}

// Reading is how far the group has read a partition.
type Reading struct {
	Topic     string
	Partition int32
	Committed int64 // the group's offset; -1 for none
	Last      int64 // the last record's offset
}

// What the consumers are held to beside NoLoss, NoPhantom and Ordered.
const (
	OnceInEffect = "P5 once in effect"
	Balanced     = "the balances fit"
	MeantDead    = "what is dead was meant to be"
	ReadToTheEnd = "offsets reach the end"
)

// CheckChain compares the ledger with what the consumers made of it.
func CheckChain(c Chain) (found []Finding) {
	find := func(promise, id, format string, args ...any) {
		found = append(found, Finding{Promise: promise, EventID: id, Text: fmt.Sprintf(format, args...)})
	}
	c.effects(find)
	c.balances(find)
	c.letters(find)
	for _, r := range c.Read {
		if r.Committed <= r.Last {
			find(ReadToTheEnd, "", "%s/%d has a record at %d, and the group's offset is %d", r.Topic, r.Partition, r.Last, r.Committed)
		}
	}
	return found
}

type finder func(promise, id, format string, args ...any)

// effects holds that each event of the ledger took effect once, nothing else did, and keys went in order.
func (c Chain) effects(find finder) {
	ledger, times, last := map[string]Entry{}, map[string]int{}, map[string]int64{}
	for _, e := range c.Ledger {
		ledger[e.EventID] = e
	}
	for _, e := range c.Effects {
		entry, committed := ledger[e.EventID]
		times[e.EventID]++
		switch {
		case !committed:
			find(NoPhantom, e.EventID, "took effect, and was not committed")
			continue
		case times[e.EventID] == 2:
			find(OnceInEffect, e.EventID, "took effect again")
			continue
		case times[e.EventID] > 2:
			continue
		case entry.Key != e.Key || entry.Counter != e.Version:
			find(SameBytes, e.EventID, "took effect as version %d of key %q, and is version %d of key %q", e.Version, e.Key, entry.Counter, entry.Key)
		}
		if e.Version < last[e.Key] {
			find(Ordered, e.EventID, "is version %d of key %q and took effect behind version %d", e.Version, e.Key, last[e.Key])
			continue // the later ones are held against the one that overtook
		}
		last[e.Key] = e.Version
	}
	for _, e := range c.Ledger {
		if times[e.EventID] == 0 {
			find(NoLoss, e.EventID, "version %d of key %q was committed and never took effect", e.Counter, e.Key)
		}
	}
}

// balances holds that both databases say the same of each key. Producers only move amounts, so all come to nothing.
func (c Chain) balances(find finder) {
	sum := int64(0)
	for key, want := range c.Produced {
		if got, known := c.Consumed[key]; !known || got != want {
			find(Balanced, "", "key %q has %d with the producers and %d with the consumers", key, want, got)
		}
		sum += want
	}
	if sum != 0 {
		find(Balanced, "", "the producers' balances come to %d", sum)
	}
}

// letters holds that nothing died but what was made to and what stood behind it, and that replays have ended all of it.
func (c Chain) letters(find finder) {
	doomed := map[string]int64{} // the first version of a key that was meant to die
	for _, l := range c.Letters {
		if first, known := doomed[l.Key]; l.Meant && (!known || l.Version < first) {
			doomed[l.Key] = l.Version
		}
	}
	told := map[string]bool{}
	for _, l := range c.Letters {
		first, known := doomed[l.Key]
		if meant := l.Meant || l.Behind && known && first < l.Version; !meant && !told[l.EventID] {
			told[l.EventID] = true
			find(MeantDead, l.EventID, "version %d of key %q has a letter (behind another: %t)", l.Version, l.Key, l.Behind)
		}
	}
	for _, id := range slices.Sorted(slices.Values(c.Open)) {
		find(MeantDead, id, "has a letter that is still open")
	}
	for _, id := range slices.Sorted(slices.Values(c.Parked)) {
		find(MeantDead, id, "is still parked")
	}
}
