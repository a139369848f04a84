package txn

import "time"

// ackTimeout is how long a flow waits for a round of records. It must be short, because all partitions wait for an
// unresponsive one. But on a slow, distant or narrow link, every round would then time out and be sent again forever.
// The two cases differ only in whether anything else is acknowledged. So the timeout grows once nothing has been for a
// while, until a round completes and shows how long it takes.
type ackTimeout struct {
	least   time.Duration
	most    time.Duration // while all brokers are up: request.timeout.ms
	next    time.Duration
	lastAck time.Time
}

// These are multiples of ackTimeout.least.
const (
	maxGrowth          = 4  // unless all brokers are up
	growAfter          = 30 // without any acknowledgement
	growAfterCongested = 5  // the same while all brokers are up
)

func (t *ackTimeout) completed(took time.Duration) {
	t.lastAck = time.Now()
	t.next = min(max(2*took, t.least), max(t.next, maxGrowth*t.least))
}

// expired records a round that has timed out. See conn.Conn.Congested.
func (t *ackTimeout) expired(partlyAcknowledged, congested bool) {
	switch {
	case partlyAcknowledged:
		t.lastAck = time.Now()
	case congested && time.Since(t.lastAck) > growAfterCongested*t.least:
		t.next = min(2*t.next, max(t.most, maxGrowth*t.least))
	case time.Since(t.lastAck) > growAfter*t.least:
		t.next = min(2*t.next, maxGrowth*t.least)
	}
}
