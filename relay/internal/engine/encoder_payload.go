package relay

func (c *Encoder) tombstone(e *Event) bool {
	return e.Payload == nil || c.TombstoneOnEmpty && blank(e.Payload)
}

// prepare returns the event as it may be published. The original is kept for retries.
func (c *Encoder) prepare(e *Event) (*Event, *Failure) {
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
func (c *Encoder) deadLetter(e *Event, topic string) Record {
	rec := Record{Topic: topic, Headers: c.headers(e), Value: e.Payload}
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
	rec.Headers = append(rec.Headers, Header{"postrider_dead_withheld", []byte("true")})
	return rec
}
