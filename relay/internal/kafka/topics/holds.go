package topics

import (
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
)

// Holds remembers the keys of a write's failed records, so that later records do not overtake them. The zero value is empty.
type Holds struct {
	events  map[string]bool // by event.Record.EventKey
	records map[recordKey]bool
}

type recordKey struct{ topic, key string }

// Add holds the event's key in every topic, whatever the failure. Unless that is an outage, which the partition's other
// records meet anyway, it also holds the record's key in its topic.
func (h *Holds) Add(r *event.Record, f *event.Failure) {
	if h.events == nil {
		h.events, h.records = map[string]bool{}, map[recordKey]bool{}
	}
	if r.EventKey != nil {
		h.events[*r.EventKey] = true
	}
	if r.Key != nil && (!isOutage(f) || f.Code == conn.CodeSuspect) {
		h.records[recordKey{r.Topic, string(r.Key)}] = true
	}
}

// Has reports whether a record must wait for one that was added.
func (h *Holds) Has(r *event.Record) bool {
	return h.events != nil && (r.EventKey != nil && h.events[*r.EventKey] || r.Key != nil && h.records[recordKey{r.Topic, string(r.Key)}])
}

func isOutage(f *event.Failure) bool {
	return f.Class == event.ClassUnavailable || f.Class == event.ClassRelay
}
