package event

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/postrider/postrider/relay/internal/task/attempts"
)

// Lanes assigns lanes to a relay. A lane is a hash bucket of keys (see LaneOf) with one owner at a time, so only one
// relay at a time works on a key. It is implemented over a Kafka consumer group, whose broker fences a relay that has
// lost its lanes.
type Lanes interface {
	// Run stays in the group until ctx ends. It then releases its lanes so that others get them at once, closes its
	// resources, and returns nil. Any error is fatal. Run is called once, with a canceled context if it is not to start
	// at all. Calls to k are serialized, come from Run's goroutines, and stop before Run returns.
	Run(ctx context.Context, k LaneKeeper) error
	// Settled reports whether this relay is in the group and has taken over every lane assigned to it. It is false
	// while a server that this needs is unavailable. It may be called at any time.
	Settled() bool
}

// ControlSuffix ends the names of control topics, and of no other topic that a relay writes to.
const ControlSuffix = ".postrider"

// ControlTopic is the topic through which the relays of an outbox share its lanes. A foreign record in it would keep
// every relay from taking over that lane.
func ControlTopic(outbox string) string { return outbox + ControlSuffix }

// LaneKeeper is the relay as its Lanes see it.
type LaneKeeper interface {
	// Take assigns lanes to this relay. The transactions of earlier owners have ended, and Sent lists what they
	// committed and may not have marked. Take returns when those rows are marked and the lanes are being read. The
	// caller then records the new owner. After an error the lanes are not owned, and Take may be called again. ctx ends
	// if the lanes are lost meanwhile.
	Take(ctx context.Context, lanes []TakenLane) error
	// Give revokes lanes. It returns when none of their events is in flight or about to be marked, or when ctx ends. In
	// that case the broker, not this relay, keeps the order.
	Give(ctx context.Context, lanes []int32)
	// Low returns a lane's low watermark, to be stored for later owners: every event below it is settled. ok is false
	// if none is known or the lane is no longer read. The stored watermark then still holds.
	Low(lane int32) (low string, ok bool)
	// Lose revokes lanes that another relay may already own. It does not wait for their events. These are no longer
	// marked FAILED or DEAD, but those that were published are still marked SENT.
	Lose(lanes []int32)

	// Unmarked lists a lane's published events whose marks were rejected, to be passed on in TakenLane.Sent. version changes with
	// the list. Calling saved lets the sink forget the transactions that published them.
	Unmarked(lane int32) (rows []SentRow, version uint64, saved func())
	// UnmarkedChanged signals that Unmarked has a new answer for some lane.
	UnmarkedChanged() <-chan struct{}
	// HasUnsettled reports whether events may be in Kafka that neither the table nor Unmarked shows as published.
	HasUnsettled() bool
	// Load tells whether more relays are needed. It counts the events that were marked, and the reads that left no backlog or failed.
	Load() (marked, caughtUp uint64)
	// Attempts tells whether this relay's work keeps failing.
	Attempts() *attempts.Counter
}

// TakenLane is a lane and what its earlier owners left.
type TakenLane struct {
	Lane int32
	// Low is the last owner's stored Store.Low, or "" if the lane has had no owner.
	Low string
	// Sent lists records that are committed in Kafka and may not be marked.
	Sent []SentRow
}

// SentRow is what a progress record says of one event.
type SentRow struct {
	Row     RowID
	Event   uint64 // HashEvent of its id, and of its Tag if it has one: row ids may be used again
	Receipt Receipt
}

// OwnLane is a lane that a Store is to read.
type OwnLane struct {
	Lane int32
	Low  string // Store.Low of the last owner; "" for the beginning of the table
}

// OwnedLanes validates the argument of Own for a Store opened with these options, and returns the lanes in order.
func (o *StoreOptions) OwnedLanes(lanes []OwnLane) ([]int32, error) {
	if o.Claim != ClaimLanes {
		return nil, fmt.Errorf("cannot acquire lanes: the store was opened with claim: %s", o.Claim)
	}
	numbers := make([]int32, len(lanes))
	for i, l := range lanes {
		if l.Lane < 0 || l.Lane >= o.Lanes || slices.Contains(numbers[:i], l.Lane) {
			return nil, fmt.Errorf("cannot acquire lanes: lane %d is out of range for %d lanes, or is listed twice", l.Lane, o.Lanes)
		}
		numbers[i] = l.Lane
	}
	slices.Sort(numbers)
	return numbers, nil
}

// LaneOf returns a key's lane out of n: the first four bytes of the SHA-256 of its UTF-8 bytes, big endian, modulo n.
// Every database must be able to compute it. PostgreSQL, MySQL and MariaDB have SHA-256 built in (MySQL 9.6 removed
// MD5), and the relay registers it on its SQLite connections. A row without a key is hashed by the text of its RowID.
func LaneOf(key string, n int32) int32 {
	sum := sha256.Sum256([]byte(key))
	return int32(binary.BigEndian.Uint32(sum[:4]) % uint32(n))
}

// HashEvent is the 64-bit FNV-1a hash of an event id.
func HashEvent(id string) uint64 {
	h := uint64(14695981039346656037)
	for i := range len(id) {
		h = (h ^ uint64(id[i])) * 1099511628211
	}
	return h
}
