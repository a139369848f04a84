// Package deadrecord builds dead letters of group points with the headers that various clients write.
package deadrecord

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// These are the postrider_dead_ headers of a client, in its order.
const (
	GoConsumer = "group topic partition offset event_id class reason attempts first last" // The same in every release.
	Required   = "group topic partition offset class reason"
	Example    = Required + " event_id attempts last"
)

// OtherClients holds the headers of the clients that do not park keys.
var OtherClients = map[string]string{
	"required headers":  Required,
	"with last attempt": Required + " last",
	"example":           Example,
	"every header":      Required + " event_id attempts first last",
}

// New returns the dead letter of event e<offset>, whose key is k. Each change has the form name=value.
func New(headers string, offset int, changes ...string) *kgo.Record {
	id := fmt.Sprint("e", offset)
	values := map[string]string{"group": "points", "topic": "orders", "partition": "0", "offset": fmt.Sprint(offset),
		"event_id": id, "class": "permanent", "reason": "refused", "attempts": "3",
		"first": "2026-03-01T10:00:00.000Z", "last": "2026-03-01T10:00:05.000Z"}
	for _, change := range changes {
		name, value, _ := strings.Cut(change, "=")
		values[name] = value
	}
	r := &kgo.Record{Topic: "points.dead", Key: []byte("k"), Value: []byte("{}"),
		Headers: []kgo.RecordHeader{{Key: "event_id", Value: []byte(id)}}}
	for name := range strings.FieldsSeq(headers) {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: "postrider_dead_" + name, Value: []byte(values[name])})
	}
	return r
}

// Spring returns a record in the format of Spring's DeadLetterPublishingRecoverer.
func Spring(offset int) *kgo.Record {
	r := New("", offset)
	r.Headers = append(r.Headers, kgo.RecordHeader{Key: "kafka_dlt-original-topic", Value: []byte("orders")})
	return r
}
