// Package followup gives the events that a handler writes the same ids each time their cause is handled, so that readers
// drop them if a restore or a rewind runs the handler again. The consumer binds a cause to its transaction, and the writer
// finds it there. A context would carry it into other transactions too.
package followup

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"strconv"
	"sync"
)

// Cause is the event that a handler is applying, for one attempt.
type Cause struct {
	Group, ID string // As in the inbox.

	mu     sync.Mutex
	counts map[string]int
}

var uuidV7 = regexp.MustCompile(`^(?i)([0-9a-f]{8})-([0-9a-f]{4})-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`)

// NextID returns the id of the attempt's next event with this type and aggregate; see sdk/follow-up-cases.json.
func (c *Cause) NextID(eventType, aggregateType, aggregateID string) string {
	kind := eventType + "\x00" + aggregateType + "\x00" + aggregateID
	c.mu.Lock()
	if c.counts == nil {
		c.counts = map[string]int{}
	}
	n := c.counts[kind]
	c.counts[kind]++
	c.mu.Unlock()

	u, version := sha256.Sum256([]byte(c.Group+"\x00"+c.ID+"\x00"+kind+"\x00"+strconv.Itoa(n))), byte(8)
	if time := uuidV7.FindStringSubmatch(c.ID); time != nil { // Indexes and day partitions go by that time.
		_, _ = hex.Decode(u[:6], []byte(time[1]+time[2]))
		version = 7
	}
	u[6], u[8] = u[6]&0x0f|version<<4, u[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", u[:4], u[4:6], u[6:8], u[8:10], u[10:16])
}
