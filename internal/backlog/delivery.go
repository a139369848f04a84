package backlog

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/position/offsetmeta"
)

// finishedCost is the memory that a finished delivery takes while an older one is unfinished.
const finishedCost = 64

// Delivery is one record in a backlog. Its exported fields belong to the worker that has taken it.
type Delivery struct {
	Record *kgo.Record
	Due    time.Time // It is not taken before this time, unless that is zero.
	Solo   bool      // It needs a worker to itself, so that it holds up no other key.
	Done   bool      // It is finished as soon as its run is returned.
	State  any       // What the worker must remember between tries.

	Failure *offsetmeta.Failure // Why its last try failed. A worker replaces it, and never changes it.
	Origin  *string             // The topic of a copy's original. It does not change once the delivery is queued.

	offset   int64
	cost     int
	finished bool
}

// NewDelivery copies a record. The original points into a fetch response, so one waiting record would keep megabytes alive.
func NewDelivery(r *kgo.Record) *Delivery {
	size, overhead := len(r.Key)+len(r.Value), 256
	for _, h := range r.Headers {
		size += len(h.Value)
		overhead += len(h.Key) + 40
	}
	all := make([]byte, 0, size)
	clone := func(b []byte) []byte {
		if b == nil {
			return nil // A tombstone differs from an empty value.
		}
		all = append(all, b...)
		return all[len(all)-len(b) : len(all) : len(all)]
	}
	own := *r
	own.Key, own.Value, own.Headers = clone(r.Key), clone(r.Value), make([]kgo.RecordHeader, len(r.Headers))
	for i, h := range r.Headers {
		own.Headers[i] = kgo.RecordHeader{Key: h.Key, Value: clone(h.Value)}
	}
	return &Delivery{Record: &own, offset: r.Offset, cost: size + overhead}
}
