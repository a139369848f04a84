package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// adopted is a table with a history that another producer has published.
type adopted struct {
	*rig
	zone   time.Duration // how far the table's times are ahead
	prefix string
}

func newAdopted(r *rig) *adopted {
	r.createMapped("sent_at timestamp NULL, kafka_topic text, kafka_partition int, kafka_offset bigint")
	return &adopted{rig: r}
}

// write adds a row, and returns the record that a minimal producer would make of it.
func (a *adopted) write(id string, age time.Duration, sent bool) *kgo.Record {
	at, payload := time.Now().Add(-age), `{"id": "`+id+`"}`
	created, marked := "'"+at.Add(a.zone).UTC().Format(time.DateTime)+"'", "NULL"
	if sent {
		marked = created
	}
	a.exec(fmt.Sprintf(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, created_at, sent_at)
		VALUES ('%s', 'Order', 'k%s', 'Created', '%s', %s, %s)`, id, id, payload, created, marked))
	return &kgo.Record{Topic: a.name, Value: []byte(payload), Timestamp: at}
}

func (a *adopted) send(records ...*kgo.Record) {
	client := a.kafkaClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	require.NoError(a.t, client.ProduceSync(a.t.Context(), records...).FirstErr())
}

// requireRepairOf also checks that a history beyond --limit does not prevent the repair.
func (a *adopted) requireRepairOf(lost string, unidentified ...string) {
	a.t.Helper()
	for _, id := range unidentified {
		require.Equal(a.t, "unknown", a.traceOf(a.prefix+id).Record.State, id)
	}
	require.Equal(a.t, "missing", a.traceOf(a.prefix+lost).Record.State)
	before := len(a.records())
	require.EqualValues(a.t, len(unidentified), a.verifyReport(3, "--repair", "--yes", "--limit=1").Unidentified)
	a.ok("run", "--until-drained")
	require.Len(a.t, a.records(), before+1)
	require.Equal(a.t, "identical", a.traceOf(a.prefix+lost).Record.State)
}

func TestRepair_LeavesThePreviousProducersRowsAndResendsALaterLoss(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ key, header, idPrefix, profile, prefix, value string }{
		"no key":                  {},
		"another key and value":   {key: "other", value: "wrapped"},
		"another header":          {header: "messageId", value: "wrapped"},
		"random id":               {header: "id", idPrefix: "random", value: "wrapped"},
		"random id, debezium":     {header: "id", idPrefix: "random", profile: "debezium"},
		"unprefixed id":           {header: "event_id", prefix: "shop-", value: "wrapped"},
		"unprefixed id, debezium": {header: "id", prefix: "shop-", profile: "debezium", value: "wrapped"},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "no key" {
				tier.Wide(t)
			}
			eachDatabase(t, []string{onSQLite}, func(_ *testing.T, r *rig) {
				a := newAdopted(r)
				a.set("record.partitioner", "murmur2")
				if a.prefix = c.prefix; c.prefix != "" {
					a.set("outbox.event_id_prefix", c.prefix)
				}
				if c.profile != "" {
					a.set("record.profile", c.profile)
				}
				for _, id := range []string{"1", "2", "3"} {
					record := a.write(id, 10*time.Second, true)
					if record.Value = append(record.Value, c.value...); c.key != "" {
						record.Key = []byte(c.key)
					}
					if c.header != "" {
						record.Headers = []kgo.RecordHeader{{Key: c.header, Value: []byte(c.idPrefix + id)}}
					}
					a.send(record)
				}
				a.write("4", 0, true)
				a.requireRepairOf("4", "1", "2", "3")
			})
		})
	}
}

func TestRepair_TellsALossFromAnotherProducersWork(t *testing.T) {
	t.Parallel()
	for name, run := range map[string]func(*testing.T, *adopted){
		"ranges and a replay": func(t *testing.T, a *adopted) {
			a.send(a.write("1", 3*time.Hour, true), a.write("2", time.Hour, true))
			require.Regexp(t, `(?s)unidentified +1 .* 1 unidentified.*events replay`, a.refusal(3, "verify", "--repair", "--yes", "--until=2h"))
			require.Regexp(t, `(?s)unidentified +2 .* 1 unidentified`, a.refusal(3, "verify", "--repair", "--yes", "--since=2h"))
			a.ok("events", "replay", "1")
			a.ok("run", "--until-drained")
			require.EqualValues(t, 1, a.verifyReport(3).Unidentified)
		},
		"back and forward again": func(_ *testing.T, a *adopted) {
			a.write("1", time.Hour, false)
			a.ok("run", "--until-drained")
			a.send(a.write("2", time.Minute, true))
			a.write("3", 0, true)
			a.requireRepairOf("3", "2")
		},
		"zone ahead": func(_ *testing.T, a *adopted) {
			a.zone = 8 * time.Hour
			a.send(a.write("1", 10*time.Hour, true))
			a.write("2", 9*time.Hour, true)
			a.requireRepairOf("2", "1")
		},
		"zone ahead, other values": func(t *testing.T, a *adopted) {
			a.zone = 8 * time.Hour
			record := a.write("1", time.Hour, true)
			record.Value = []byte("wrapped")
			a.send(record)
			require.Contains(t, a.refusal(3, "verify", "--repair", "--yes"), "outbox.time_zone")
			require.Equal(t, "unknown", a.traceOf("1").Record.State)
		},
		"deleted from another partition": func(t *testing.T, a *adopted) {
			for i := range 6 {
				a.send(a.write(fmt.Sprint(i), time.Hour, true))
			}
			a.expire(a.name, 6)
			require.Positive(t, a.verifyReport(3, "--repair", "--yes").Unidentified)
		},
		"receipts": func(_ *testing.T, a *adopted) {
			a.write("1", time.Hour, true)
			a.send(a.write("2", time.Minute, true))
			a.exec("UPDATE outbox_events SET kafka_partition = 0, kafka_offset = 0, kafka_topic = '" + a.name + "'")
			a.requireRepairOf("1", "2")
		},
		"pruned rows and another outbox": func(t *testing.T, a *adopted) {
			a.write("1", time.Hour, true)
			a.write("2", 0, false)
			a.ok("run", "--until-drained", "--set=relay.delivery=at-least-once")
			a.exec("DELETE FROM outbox_events WHERE event_id = '2'")
			other := newRig(t, onSQLite)
			other.ownTable()
			other.insert(1, 1)
			other.ok("run", "--until-drained", "--set=topic="+a.name, "--set=record.profile=debezium")
			a.requireRepairOf("1")
		},
		"recreated topic": func(t *testing.T, a *adopted) {
			a.insert(3, 1)
			a.ok("run", "--until-drained")
			a.exec("UPDATE outbox_events SET kafka_topic = NULL, kafka_partition = NULL, kafka_offset = NULL WHERE event_id = 'e2'")
			_, err := a.admin.DeleteTopic(t.Context(), a.name)
			require.NoError(t, err)
			a.await("the topic to disappear", func() bool {
				topics, err := a.admin.ListTopics(t.Context(), a.name)
				return err == nil && !topics.Has(a.name)
			})
			a.createTopic(a.name, 3, nil)
			require.Regexp(t, `missing +e1 .*\nmissing +e2 .*\nmissing +e3 `, a.refusal(3, "verify", "--repair", "--yes"))
			a.ok("run", "--until-drained")
			require.Equal(t, map[string][]string{"k0": {"e1", "e2", "e3"}}, a.published())
		},
		"another topic is only warned of": func(t *testing.T, a *adopted) {
			a.write("1", time.Hour, true)
			require.Contains(t, a.refusal(3, "verify"), "another topic")
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachDatabase(t, []string{onSQLite}, func(t *testing.T, r *rig) { run(t, newAdopted(r)) })
		})
	}
}

func TestRepair_LeavesThePreviousProducersRowsInLogOnlyMode(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		r.createMisrouted("log-only")
		a := &adopted{rig: r}
		a.set("relay.snapshot", "never")
		a.send(a.write("1", time.Minute, false), a.write("2", time.Minute, true))
		a.write("3", 0, false)
		a.ok("run", "--until-drained")
		a.requireRepairOf("3", "1", "2")
	})
}

func TestVerify_SuggestsTheTimeZoneIfSinceSelectsNoRow(t *testing.T) {
	t.Parallel()
	a := newAdopted(newRig(t, onPostgres))
	require.NotContains(t, a.ok("verify"), "time_zone")

	a.zone = -5 * time.Hour
	a.write("1", 0, false)
	a.ok("run", "--until-drained")
	require.Contains(t, a.ok("verify", "--since", "1h"), "1 checked", "the relay has set sent_at in the zone that it assumes")
	a.exec("UPDATE outbox_events SET sent_at = created_at")
	require.Regexp(t, `(?s)^0 checked.*outbox.time_zone`, a.refusal(3, "verify", "--since", "1h"))

	a.set("outbox.time_zone", "America/Panama")
	report := a.ok("verify", "--since", "1h")
	require.Contains(t, report, "1 checked")
	require.NotContains(t, report, "time_zone")
}
