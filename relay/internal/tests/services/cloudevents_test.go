package services

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/tier"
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

func TestCloudEvents_AGroupThatTheStatisticsLackIsNotScanned(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	const analyzed, own, sent = 50000, 5000, 60
	for _, language := range []string{"go", "python", "async", "django", "spring"} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, language, "postgres")
			w.batched = true
			w.setUp()
			fill := "INSERT INTO inbox_events (consumer_group, event_id) SELECT '%s', generate_series(1, %d)"
			w.exec("ALTER TABLE inbox_events SET (autovacuum_enabled = false)")
			w.exec(fmt.Sprintf(fill, "other", analyzed))
			w.exec("ANALYZE inbox_events")
			w.exec(fmt.Sprintf(fill, w.name, own))
			client := kafkatest.Client(t, w.brokers)
			for n, e := range w.spread("OrderCreated", sent) {
				require.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: w.name, Key: []byte(e.key), Value: []byte(e.payload),
					Headers: []kgo.RecordHeader{{Key: "ce_id", Value: fmt.Appendf(nil, "c%d", n)}, {Key: "ce_source", Value: []byte("urn:a")},
						{Key: "ce_type", Value: []byte(e.kind)}}}).FirstErr())
				w.expect(e)
			}
			replica := w.start(next)
			w.awaitBooked(sent)
			w.stopGroup(replica) // A session reports its counts when it ends.
			w.await("the sessions' counts", func() bool {
				return w.count(fmt.Sprintf("pg_stat_user_tables WHERE relname = 'inbox_events' AND n_tup_ins >= %d", analyzed+own+sent)) == 1
			})
			require.Zero(t, w.count(fmt.Sprintf("pg_stat_user_indexes WHERE relname = 'inbox_events' AND idx_tup_read >= %d", own)))
		})
	}
}
