package console

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/position/offsetmeta"
)

// produce takes the record's headers as names and values.
func (f deadLetterFixture) produce(topic, key string, at time.Time, headers ...string) {
	r := &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte("{}"), Timestamp: at}
	for i := 0; i < len(headers); i += 2 {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: headers[i], Value: []byte(headers[i+1])})
	}
	f.must(f.client.ProduceSync(f.t.Context(), r).FirstErr())
}

// copyHeaders are those with which Postrider's consumer copies an event of the topic orders.
func copyHeaders(id string, offset int, class, reason string, more ...string) []string {
	return append([]string{"postrider_dead_group", "points", "postrider_dead_topic", "orders", "postrider_dead_partition", "0",
		"postrider_dead_offset", fmt.Sprint(offset), "postrider_dead_event_id", id, "postrider_dead_class", class, "postrider_dead_reason", reason,
		"postrider_dead_attempts", "1", "postrider_dead_first", "", "postrider_dead_last", ""}, more...)
}

// commit moves an offset of the group points. With a number of keys, it reports that they wait at these events.
func (f deadLetterFixture) commit(topic string, offset int64, keys int, events ...offsetmeta.Event) {
	metadata := offsetmeta.Plain("points.dead")
	if keys > 0 {
		metadata = offsetmeta.Report{At: time.Now(), Partitions: []offsetmeta.Partition{{Keys: keys, Events: events}}}.Encode()
	}
	f.must(kadm.NewClient(f.client).CommitAllOffsets(f.t.Context(), "points", kadm.Offsets{topic: {0: {Topic: topic, At: offset, Metadata: metadata}}}))
}

// catchUp commits the end of a topic.
func (f deadLetterFixture) catchUp(topic string) {
	ends, err := kadm.NewClient(f.client).ListEndOffsets(f.t.Context(), topic)
	f.must(err)
	f.commit(topic, ends[topic][0].Offset, 0)
}

func (f deadLetterFixture) expire(topic string, records int64) {
	_, err := kadm.NewClient(f.client).DeleteRecords(f.t.Context(), kadm.Offsets{topic: {0: {Topic: topic, At: records}}})
	f.must(err)
}

// startConsumers makes the groups look as if they had members.
func (f deadLetterFixture) startConsumers() {
	f.kafka.ControlKey(kmsg.DescribeGroups.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		f.kafka.KeepControl()
		response := r.ResponseKind().(*kmsg.DescribeGroupsResponse)
		for _, group := range r.(*kmsg.DescribeGroupsRequest).Groups {
			response.Groups = append(response.Groups, kmsg.DescribeGroupsResponseGroup{Group: group, State: "Stable", ProtocolType: "consumer"})
		}
		return response, nil, true
	})
}

func failing(offset int64, origin string) offsetmeta.Event {
	return offsetmeta.Event{Offset: offset, Since: time.Now(), Failure: offsetmeta.Failure{Kind: "retriable", Origin: origin, Class: "KeyError", Place: "points.py:42"}}
}
