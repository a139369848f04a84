package outbox

// Transform returns the payload to store for an event, or an error to reject the event. It is called
// concurrently, must not modify payload, and should keep payload values out of its errors. The payload
// of a tombstone is nil. The event id is empty if the table has no column for it.
type Transform = func(eventID, eventType string, payload []byte) ([]byte, error)

func (t *table) transform(id string, e *Event) ([]byte, *ValidationError) {
	if !t.has(idField) {
		id = "" // consumers will never see this id, so nothing may be bound to it
	}
	payload := e.Payload
	for _, transform := range t.Transforms {
		var err error
		if payload, err = transform(id, e.Type, payload); err != nil {
			fault := t.fault(payloadField, -1, err.Error(), "")
			fault.Err = err
			return nil, fault
		}
	}
	return payload, nil
}
