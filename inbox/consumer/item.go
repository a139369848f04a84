package consumer

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// doneCost is what an item that is done still takes in memory while an older one is not.
const doneCost = 64

// item is one record on its way through a partition.
type item struct {
	record *kgo.Record // nil once done
	offset int64
	cost   int  // bytes that count against the buffer
	done   bool // under the lock of the partition

	due     time.Time // not before; zero: at once
	behind  time.Time // of one that only follows its key: how long it waits when an earlier one is still parked
	over    bool      // for the worker that has it
	attempt int       // attempts in place that have failed
	first   time.Time // when the first of them failed
	trouble int       // times in a row that the database would not have it
	held    bool      // it counts in partition.heldKeys
	letter  *letter   // on its way to another topic
	waits   bool      // it counts in partition.waiting
	alone   bool      // it has been in a batch that did not finish it

	unapplied bool // the fence took it for new
}

// solo reports whether the item gets a worker to itself, so that it holds up no other key.
func (it *item) solo() bool { return it.alone || it.attempt > 0 || it.trouble > 0 || it.letter != nil }

func newItem(r *kgo.Record) *item {
	cost := 256 + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		cost += len(h.Key) + len(h.Value) + 40
	}
	return &item{record: detached(r), offset: r.Offset, cost: cost}
}

// detached returns the record with bytes of its own. The client's lie in the answer to a whole fetch, megabytes that stay
// as long as one record of it does: a key that is held, or a handler that runs for long, would keep more than its cost.
func detached(r *kgo.Record) *kgo.Record {
	size := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += len(h.Value)
	}
	all := make([]byte, 0, size)
	take := func(b []byte) []byte {
		if b == nil {
			return nil // a tombstone is no empty value
		}
		from := len(all)
		all = append(all, b...)
		return all[from:len(all):len(all)]
	}
	mine := *r
	mine.Key, mine.Value, mine.Headers = take(r.Key), take(r.Value), make([]kgo.RecordHeader, len(r.Headers))
	for i, h := range r.Headers {
		mine.Headers[i] = kgo.RecordHeader{Key: h.Key, Value: take(h.Value)}
	}
	return &mine
}

// lane is what waits of one key, in order. At most one worker has it at a time.
type lane struct {
	key   string
	items []*item
	busy  bool // a worker has it, or it stands in the queue of ready lanes
	timer *time.Timer
}
