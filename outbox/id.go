package outbox

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"sync"
	"sync/atomic"
	"time"
)

// ids hands out UUIDs of one process in ascending order. The 12 bits after the version count within
// a millisecond (RFC 9562, section 6.2, method 1), and a clock that steps back does not step ids back.
var ids struct {
	sync.Mutex
	tick uint64 // milliseconds since 1970 << 12 | counter
}

// NewID returns a new UUIDv7 in its usual text form. Later ids of one process sort after earlier
// ones. Choose an event's id with it before the transaction begins, and keep it for every attempt,
// when the transaction may be repeated after a COMMIT whose outcome is unknown.
func NewID() string {
	var u [16]byte
	_, _ = rand.Read(u[8:]) // never fails: the program ends when the system has no randomness
	now := uint64(time.Now().UnixMilli()) << 12
	ids.Lock()
	ids.tick = max(ids.tick+1, now)
	tick := ids.tick
	ids.Unlock()
	binary.BigEndian.PutUint64(u[:8], tick>>12<<16|0x7000|tick&0xfff)
	return formatID(u)
}

// scheduledIDs keeps the ids of one due time in the order in which they were drawn.
var scheduledIDs atomic.Uint64

// NewIDAt returns a new UUIDv7 for an event with that Event.NotBefore. It carries the due time, because an inbox that
// is partitioned by day rejects an id that is older than its retention. For a zero or past time it is NewID.
func NewIDAt(notBefore time.Time) string {
	if notBefore.IsZero() || !notBefore.After(time.Now()) {
		return NewID()
	}
	var u [16]byte
	_, _ = rand.Read(u[10:])
	n := scheduledIDs.Add(1) // Its low 26 bits go around the variant.
	binary.BigEndian.PutUint64(u[:8], uint64(notBefore.UnixMilli())<<16|0x7000|n>>14&0xfff)
	binary.BigEndian.PutUint16(u[8:], uint16(n))
	return formatID(u)
}

// formatID sets the variant and returns the text form.
func formatID(u [16]byte) string {
	u[8] = u[8]&0x3f | 0x80

	var text [36]byte
	hex.Encode(text[0:8], u[0:4])
	text[8] = '-'
	hex.Encode(text[9:13], u[4:6])
	text[13] = '-'
	hex.Encode(text[14:18], u[6:8])
	text[18] = '-'
	hex.Encode(text[19:23], u[8:10])
	text[23] = '-'
	hex.Encode(text[24:36], u[10:16])
	return string(text[:])
}
