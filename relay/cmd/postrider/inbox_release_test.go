package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// orderEvent is a record of orders, and the id under which the group parks it.
type orderEvent struct {
	id string
	*kgo.Record
}

// publishOrder writes an event of key 42, without an id if that is empty.
func (g *pointsGroup) publishOrder(id string) orderEvent {
	r := &kgo.Record{Topic: "orders", Key: []byte("42"), Value: []byte(`{"of":"` + id + `"}`), Timestamp: time.Now().Add(-time.Hour)}
	if id != "" {
		r.Headers = []kgo.RecordHeader{{Key: "event_id", Value: []byte(id)}}
	}
	require.NoError(g.t, g.client.ProduceSync(g.t.Context(), r).FirstErr())
	if id == "" {
		id = fmt.Sprint("orders:0:", r.Offset)
	}
	return orderEvent{id, r}
}

// writeLetter returns the letter's position.
func (g *pointsGroup) writeLetter(e orderEvent) string {
	letter := &kgo.Record{Topic: "points.dead", Key: e.Key, Value: e.Value, Headers: e.Headers}
	for _, h := range [][2]string{{"dead_group", "points"}, {"dead_topic", "orders"}, {"dead_partition", "0"}, {"dead_offset", fmt.Sprint(e.Offset)},
		{"dead_event_id", e.id}, {"dead_class", "permanent"}, {"origin_time", e.Timestamp.UTC().Format("2006-01-02T15:04:05.000Z")}} {
		letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: "postrider_" + h[0], Value: []byte(h[1])})
	}
	require.NoError(g.t, g.client.ProduceSync(g.t.Context(), letter).FirstErr())
	return fmt.Sprint("0:", letter.Offset)
}

// closeLetter writes only the audit record, as if the group had read the replay long ago.
func (g *pointsGroup) closeLetter(position, state string, age time.Duration) {
	audit := &kgo.Record{Topic: "points.dead"}
	for name, value := range map[string]string{"action": state, "action_of": position, "action_at": time.Now().Add(-age).Format(time.RFC3339Nano)} {
		audit.Headers = append(audit.Headers, kgo.RecordHeader{Key: "postrider_dead_" + name, Value: []byte(value)})
	}
	require.NoError(g.t, g.client.ProduceSync(g.t.Context(), audit).FirstErr())
}

func (g *pointsGroup) parkRows(events ...orderEvent) {
	for i, e := range events {
		_, err := g.db.Exec("INSERT INTO inbox_parked (consumer_group, event_id, topic, record_key, kafka_partition, kafka_offset, parked_at) "+
			"VALUES ('points', ?, 'orders', '42', 0, ?, ?)", e.id, e.Offset, fmt.Sprintf("2025-02-01T00:00:%02d.000Z", i))
		require.NoError(g.t, err)
	}
}

func (g *pointsGroup) idsIn(table string) string {
	var ids string
	require.NoError(g.t, g.db.QueryRow("SELECT coalesce(group_concat(event_id, ' ' ORDER BY event_id), '') FROM "+table).Scan(&ids))
	return ids
}

// replays spells each record of the replay topic as its id and its payload, which a discard lacks.
func (g *pointsGroup) replays() (found []string) {
	for _, r := range kafkatest.CommittedRecords(g.t, g.brokers[0], "points.replay")[0] {
		for _, h := range r.Headers {
			if h.Key == "postrider_dead_event_id" {
				found = append(found, strings.TrimSpace(string(h.Value)+" "+string(r.Value)))
			}
		}
	}
	return found
}

func (g *pointsGroup) release(flag string) string {
	g.t.Helper()
	return g.run(exitDone, "inbox", "release", "--key", "42", "--reason", "restored", flag)
}

func TestInboxRelease_GivesUpOnlyWhatKafkaNoLongerHas(t *testing.T) {
	g := newPointsGroup(t)
	gone, replayed := g.publishOrder("gone"), g.publishOrder("replayed")
	open, discarded, inTopic, last := g.publishOrder("open"), g.publishOrder("discarded"), g.publishOrder("in-topic"), g.publishOrder("last")
	g.writeLetter(last)
	g.writeLetter(open)
	g.closeLetter(g.writeLetter(discarded), "discarded", 0)
	g.closeLetter(g.writeLetter(replayed), "replayed", 0)
	g.parkRows(gone, replayed, open, discarded, inTopic, last)
	g.expireBefore(open.Offset)

	require.Contains(t, g.release("--dry-run"), "would replay 4 records of key 42 and repeat 1 discard and give up on 1 lost event")
	require.Empty(t, g.replays())
	require.Contains(t, g.release("--yes"), "4 records replayed, 1 lost event given up\n2 records recovered")
	want := []string{`replayed {"of":"replayed"}`, `open {"of":"open"}`, "discarded", `in-topic {"of":"in-topic"}`, `last {"of":"last"}`}
	require.Equal(t, want, g.replays())
	require.Equal(t, "discarded in-topic last open replayed", g.idsIn("inbox_parked"))

	require.Contains(t, g.release("--yes"), "0 records replayed, 0 lost events given up", "the group has yet to read them")
	require.Equal(t, want, g.replays())
}

func TestInboxRelease_TakesNoOtherEventFromTheOffset(t *testing.T) {
	g := newPointsGroup(t)
	recreated, withoutID := g.publishOrder("another"), g.publishOrder("")
	recreated.id = "parked"
	otherKey, beyondEnd := orderEvent{"orders:0:3", &kgo.Record{Offset: 3}}, orderEvent{"beyond", &kgo.Record{Offset: 99}}
	g.parkRows(recreated, withoutID, otherKey, beyondEnd)
	require.Contains(t, g.release("--yes"), "1 record replayed, 3 lost events given up")
	require.Equal(t, []string{`orders:0:11 {"of":""}`}, g.replays())
}

func TestInboxRelease_KeepsTheOrderOfTheRowsAcrossARecreatedTopic(t *testing.T) {
	g := newPointsGroup(t)
	second, first := g.publishOrder("second"), g.publishOrder("first")
	g.writeLetter(second)
	g.closeLetter(g.writeLetter(first), "replayed", 0)
	g.parkRows(first, second)
	g.release("--yes")
	require.Equal(t, []string{`first {"of":"first"}`, `second {"of":"second"}`}, g.replays())
}

func TestInboxRelease_RepeatsOnlyTheDiscardsThatTookEffect(t *testing.T) {
	g := newPointsGroup(t)
	failedAgain, spare, triedAgain, overruled := g.publishOrder("a"), g.publishOrder("b"), g.publishOrder("c"), g.publishOrder("d")
	g.closeLetter(g.writeLetter(failedAgain), "replayed", 0)
	g.closeLetter(g.writeLetter(failedAgain), "discarded", 0)
	one, other := g.writeLetter(spare), g.writeLetter(spare)
	g.closeLetter(one, "replayed", 0)
	g.closeLetter(other, "discarded", 0)
	g.closeLetter(g.writeLetter(triedAgain), "discarded", 0)
	g.writeLetter(triedAgain)
	g.closeLetter(g.writeLetter(overruled), "discarded", 0)
	g.closeLetter(g.writeLetter(overruled), "replayed", 0)
	g.parkRows(failedAgain, spare, triedAgain, overruled)
	require.Contains(t, g.release("--yes"), "2 discards repeated")
	require.Equal(t, []string{"a", `b {"of":"b"}`, "c", `d {"of":"d"}`}, g.replays())
	require.Contains(t, g.run(exitDone, "deadletters", "list", "--group", "points"), "no matching records")
}

func TestInboxRelease_WorksWithoutTheDeadLetterTopic(t *testing.T) {
	g := newPointsGroup(t)
	g.parkRows(g.publishOrder("packed"))
	_, err := g.admin.DeleteTopic(t.Context(), "points.dead")
	require.NoError(t, err)
	g.release("--yes")
	require.Equal(t, []string{`packed {"of":"packed"}`}, g.replays())
}
