// Package consumertest runs a consumer's handlers in tests, through the inbox of a real database, without Kafka or a relay.
//
// Each event is delivered three times, as crashes would have it: the first transaction is rolled back, the second commits,
// and the third is a duplicate. So a handler runs twice, and only its work in the transaction happens once. Retries, dead
// letters and the relay's routes and formats are not involved.
package consumertest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/inbox/consumerlink"
	"github.com/postrider/postrider/outbox"
)

// Deliver hands events to a consumer that is not running, in order, and returns the first error of a handler. An event is
// an outbox.Event or a typed value. One without an id gets a new one. Its NotBefore and its topic are ignored.
// Wrong options, registrations or tables end the test.
func Deliver(t testing.TB, c *consumer.Consumer, events ...outbox.Typed) error {
	t.Helper()
	direct := open(t, c)
	for _, body := range events {
		e, err := outbox.Encode(body)
		if err == nil {
			err = deliver(t, direct, e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func open(t testing.TB, c *consumer.Consumer) consumerlink.Direct {
	t.Helper()
	direct, err := consumerlink.Open(t.Context(), c)
	if direct.DB != nil {
		if _, borrowed := direct.DB.Driver().(consumerlink.Pool); borrowed {
			t.Cleanup(func() { _ = direct.DB.Close() })
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return direct
}

// topicOf takes a prefix of all the consumer's topics for that of a stage, which the relay's template adds.
func topicOf(direct consumerlink.Direct, e outbox.Event) string {
	name := e.AggregateType + "-events"
	for _, topic := range direct.Topics {
		stage, found := strings.CutSuffix(topic, "."+name)
		if found && !slices.ContainsFunc(direct.Topics, func(other string) bool { return !strings.HasPrefix(other, stage+".") }) {
			return cmp.Or(e.Topic, topic)
		}
	}
	return cmp.Or(e.Topic, name)
}

// offsets grow across runs too, for fences that go by the offset.
var offsets atomic.Int64

func init() { offsets.Store(time.Now().UnixMicro()) }

// deliver builds the record that a relay with the default settings would publish.
func deliver(t testing.TB, direct consumerlink.Direct, e outbox.Event) error {
	if e.ID == "" {
		e.ID = outbox.NewID()
	}
	r := &kgo.Record{Topic: topicOf(direct, e), Key: e.Key, Value: e.Payload, Timestamp: time.Now(), Offset: offsets.Add(1)}
	if r.Key == nil {
		r.Key = []byte(e.AggregateID)
	}
	if !direct.Reads(r.Topic) {
		r.Topic = direct.Topics[0]
	}
	headers := map[string]string{"event_id": e.ID, "event_type": e.Type, "aggregate_type": e.AggregateType, "aggregate_id": e.AggregateID}
	maps.Copy(headers, e.Headers)
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(headers[name])})
	}
	if err := direct.Deliver(t.Context(), r); err != nil {
		return fmt.Errorf("handle event %s (%s): %w", e.ID, e.Type, err)
	}
	return nil
}
