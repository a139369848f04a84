package record

import (
	"bytes"
	"strconv"

	"github.com/postrider/postrider/relay/internal/event"
)

// DeadLetter builds the copy of a dead event for the dead-letter topic, with the cause in its headers. to is the event's route,
// and failedTopic where it was refused.
func (c *Encoder) DeadLetter(e *event.Event, to Destination, topic, failedTopic string, f *event.Failure) event.Record {
	rec := c.deadLetter(e, topic)
	if e.Key != nil {
		rec.Key = []byte(*e.Key)
	}
	if !c.publishable(e, to, rec) {
		rec.Headers = append(rec.Headers, event.Header{Name: "postrider_dead_unconverted", Value: []byte("true")})
	}
	rec.Headers = append(rec.Headers,
		event.Header{Name: "postrider_dead_topic", Value: []byte(failedTopic)},
		event.Header{Name: "postrider_dead_class", Value: []byte(f.Class)},
		event.Header{Name: "postrider_dead_code", Value: []byte(f.Code)},
		event.Header{Name: "postrider_dead_reason", Value: []byte(f.Text)},
		event.Header{Name: "postrider_dead_attempts", Value: []byte(strconv.Itoa(e.RetryCount + 1))})
	return rec
}

// publishable reports whether a dead-letter record has the key, value and partition that its event is published with,
// so that it may be replayed as it is. It never calls Convert, which can wait for a schema registry.
func (c *Encoder) publishable(e *event.Event, to Destination, dead event.Record) bool {
	encoder, protected := *c, *e
	encoder.Validate, encoder.Transform, protected.Payload = nil, nil, dead.Value
	want, failure := encoder.build(&protected, to)
	return encoder.Convert == nil && failure == nil && want.Partition == nil && bytes.Equal(want.Key, dead.Key) &&
		bytes.Equal(want.Value, dead.Value) && (want.Value == nil) == (dead.Value == nil)
}
