// Package recordsize computes the size of a record in Kafka's wire format.
package recordsize

import (
	"math/bits"

	"github.com/postrider/postrider/relay/internal/event"
)

// Max applies where neither the topic nor max.request.size sets a lower limit. Brokers refuse requests over
// 100 MiB (socket.request.max.bytes), including the request header.
const Max = 100<<20 - 4096

// BatchOverhead is the size of a record batch's header.
const BatchOverhead = 61

// InBatch is the most that a record grows when it follows others in a batch. Its offset delta takes up to three bytes
// instead of one, which can lengthen its length prefix. The records of a write share a timestamp.
const InBatch = 3

// Of returns the exact size of the first record of a batch. Brokers compare this plus BatchOverhead with
// max.message.bytes.
func Of(r *event.Record) int {
	n := 1 + 1 + 1 // attributes, timestamp delta, offset delta
	n += nullable(r.Key) + nullable(r.Value) + varint(len(r.Headers))
	for i := range r.Headers {
		h := &r.Headers[i]
		n += varint(len(h.Name)) + len(h.Name) + nullable(h.Value)
	}
	return n + varint(n)
}

func nullable(b []byte) int {
	if b == nil {
		return 1 // the length -1
	}
	return varint(len(b)) + len(b)
}

// varint is the length of a zigzag-encoded number that is not negative.
func varint(n int) int {
	return (bits.Len64(uint64(n)<<1|1) + 6) / 7
}
