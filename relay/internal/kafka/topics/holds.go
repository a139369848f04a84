package topics

import (
	"github.com/postrider/postrider/relay/internal/engine"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
)

// Holds remembers the keys of a write's failed records, so that later records do not overtake them. The zero value is empty.
type Holds struct {
	events  map[string]bool // by relay.Record.EventKey
	records map[recordKey]bool
}

type recordKey struct{ topic, key string }

// Add holds the event's key in every topic, whatever the failure. Unless that is an outage, which the partition's other
// records meet anyway, it also holds the record's key in its topic.
func (h *Holds) Add(r *relay.Record, f *relay.Failure) {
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
func (h *Holds) Has(r *relay.Record) bool {
	return h.events != nil && (r.EventKey != nil && h.events[*r.EventKey] || r.Key != nil && h.records[recordKey{r.Topic, string(r.Key)}])
}

func isOutage(f *relay.Failure) bool {
	return f.Class == relay.ClassUnavailable || f.Class == relay.ClassRelay
}
