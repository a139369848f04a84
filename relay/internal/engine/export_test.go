package engine

import (
	"fmt"
)

// Leftovers says what a relay still holds in memory; "" when that is nothing.
func Leftovers(r *Relay) string {
	keys := r.gate.Dump()
	events, bytes := r.budget.Used().Events, r.budget.Used().Bytes
	late, lateBytes, deadLetters := 0, int64(0), 0
	for _, s := range r.send {
		s.mu.Lock()
		late, lateBytes, deadLetters = late+len(s.late.events), lateBytes+s.late.bytes, deadLetters+len(s.deadLetters)
		s.mu.Unlock()
		late += s.queue.Len()
	}
	queue := 0
	for _, s := range r.settle {
		s.mu.Lock()
		queue += len(s.queue)
		s.mu.Unlock()
	}
	if events+late+deadLetters+queue+len(keys) == 0 && bytes == 0 && lateBytes == 0 {
		return ""
	}
	return fmt.Sprintf("budget %d events %d bytes, late %d of %d bytes, dead letters %d, queue %d; %v",
		events, bytes, late, lateBytes, deadLetters, queue, keys)
}
