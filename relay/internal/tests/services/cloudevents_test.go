package services

import (
	"fmt"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func foreignCloudEvents(w *world) {
	w.setUp()
	client := kafkatest.Client(w.t, w.brokers)
	send := func(structured bool, source, id string, e event) event {
		r := &kgo.Record{Topic: w.name, Key: []byte(e.key), Value: []byte(e.payload), Headers: []kgo.RecordHeader{
			{Key: "ce_id", Value: []byte(id)}, {Key: "ce_source", Value: []byte(source)}, {Key: "ce_type", Value: []byte(e.kind)}}}
		if structured {
			r.Headers = []kgo.RecordHeader{{Key: "content-type", Value: []byte("application/cloudevents+json")}}
			r.Value = fmt.Appendf(nil, `{"specversion":"1.0","id":%q,"source":%q,"type":%q,"data":%s}`, id, source, e.kind, e.payload)
		}
		require.NoError(w.t, client.ProduceSync(w.t.Context(), r).FirstErr())
		return e
	}
	order := func() event { return w.event("OrderCreated", "k") }
	w.exec("INSERT INTO inbox_events (consumer_group, event_id) VALUES ('" + w.name + "', 'stored')")
	send(false, "urn:a", "stored", order())
	w.expect(send(false, "urn:a", "1", order()), send(false, "urn:b", "1", order()), send(true, "urn:c", "1", order()))
	send(true, "urn:a", "1", order())
	send(false, "urn:c", "1", order())
	// Two dead letters with one id must not be taken for each other either.
	failing := w.failing("permanent", w.event("ItemUpdated", "x"), w.event("ItemUpdated", "y"))
	send(true, "urn:a", "2", failing[0])
	send(false, "urn:b", "2", failing[1])
	w.start(next)
	w.settle(" permanent", " permanent")

	w.heal()
	w.replayAll()
	w.expect(failing...)
	w.settle(" permanent", " permanent")
	require.Zero(w.t, w.count("inbox_parked"))
	require.Equal(w.t, 1, w.count("inbox_events WHERE event_id = 'urn:b 2'"))
}
