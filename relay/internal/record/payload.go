package record

import "github.com/postrider/postrider/relay/internal/event"

func (c *Encoder) tombstone(e *event.Event) bool {
	return e.Payload == nil || c.TombstoneOnEmpty && blank(e.Payload)
}

// prepare returns the event as it may be published. The original is kept for retries.
func (c *Encoder) prepare(e *event.Event) (*event.Event, *event.Failure) {
	if c.Validate != nil {
		if failure := c.Validate(e); failure != nil {
			return nil, failure
		}
	}
	if c.Transform == nil {
		return e, nil
	}
	payload, failure := c.Transform(e)
	if failure != nil {
		return nil, failure
	}
	prepared := *e
	prepared.Payload = payload
	return &prepared, nil
}

// deadLetter builds the value and headers of an event's dead-letter record. A malformed or invalid event may hold
// sensitive values where Transform does not look for them, so its payload is withheld.
func (c *Encoder) deadLetter(e *event.Event, topic string) event.Record {
	rec := event.Record{Topic: topic, Headers: c.headers(e), Value: e.Payload}
	if c.Transform == nil || e.Malformed == nil && c.tombstone(e) {
		return rec
	}
	if e.Malformed == nil {
		if prepared, failure := c.prepare(e); failure == nil {
			rec.Value = prepared.Payload
			return rec
		}
	}
	rec.Value = []byte{}
	rec.Headers = append(rec.Headers, event.Header{Name: "postrider_dead_withheld", Value: []byte("true")})
	return rec
}
