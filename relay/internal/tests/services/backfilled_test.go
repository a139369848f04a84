package services

import (
	"fmt"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// asBackfilled turns a record into the one that inbox backfill would send to this world's group, a week later.
func (w *world) asBackfilled(r *kgo.Record, offset int) *kgo.Record {
	for name, value := range map[string]string{"postrider_dead_group": w.name, "postrider_dead_topic": r.Topic,
		"postrider_dead_partition": fmt.Sprint(partitionOf(string(r.Key), partitions)), "postrider_dead_offset": fmt.Sprint(offset),
		"postrider_origin_time": time.Now().AddDate(0, 0, -7).UTC().Format("2006-01-02T15:04:05.000Z"), "postrider_replay_backfill": "1"} {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	r.Topic = w.name + ".replay"
	return r
}

func backfillInBatches(w *world) {
	w.batched, w.sideBySide = true, false
	backfillBehindAParkedKey(w)
	if w.dialect == "postgres" {
		require.Less(w.t, w.count("(SELECT DISTINCT xmin::text FROM inbox_events) t"), len(w.expected)/3, "the transactions")
	}
}

// The member has just read which keys are parked when the row appears. Another event fails, and parks its own key.
func backfillBehindAParkedKey(w *world) {
	w.setUp()
	kafkatest.CreateTopic(w.t, w.brokers, w.name+".replay", partitions, nil) // For Go, the command would create it.
	w.start(next)
	client, keys := kafkatest.Client(w.t, w.brokers), keysOn(0, 12)
	var records []*kgo.Record
	var dead []string
	add := func(e event) event {
		records = append(records, w.asBackfilled(w.record(e), 1000+e.amount))
		return e
	}
	for i := range 300 {
		w.expect(add(w.event("OrderCreated", keys[2+i%10])))
		switch i {
		case 20:
			dead = append(dead, add(w.event("OrderCreated", keys[0])).id+" behind")
			add(w.event("OrderViewed", keys[2]))
		case 40:
			dead = append(dead, add(w.failing("permanent", w.event("ItemUpdated", keys[1]))[0]).id+" permanent")
		case 42, 250:
			dead = append(dead, add(w.event("OrderCreated", keys[1])).id+" behind")
		}
	}
	w.expect(w.write(w.event("OrderCreated", keyOn(1)))...)
	w.awaitBooked(1)
	w.exec(fmt.Sprintf("INSERT INTO inbox_parked (consumer_group, event_id, topic, record_key, kafka_partition, kafka_offset) "+
		"VALUES ('%[1]s', 'earlier', '%[1]s', '%s', 0, 7)", w.name, keys[0]))
	require.NoError(w.t, client.ProduceSync(w.t.Context(), records...).FirstErr())
	w.settle(dead...)
}
