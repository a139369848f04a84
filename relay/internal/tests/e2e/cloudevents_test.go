package e2e

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/payload/protect"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func TestCloudEvents_ConsumerDecryptsAndReplays(t *testing.T) {
	t.Parallel()
	for _, profile := range cloudEventsProfiles {
		t.Run(profile, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onPostgres)
			t.Cleanup(func() { _, _ = r.admin.DeleteTopics(context.Background(), r.name+".dead", r.name+".replay") })
			r.ownTable()
			r.ok("keys", "create", "keys.json")
			r.set("protect", "{encryption_key_file: keys.json, rules: [{event_type: OrderCreated, encrypt: card}]}")
			r.set("record.profile", profile)
			const payload = `{"n": 1.10, "card": "SECRET"}`
			r.insert(1, 1)
			r.exec(`UPDATE outbox_events SET payload = $1, headers = '{"id": "other"}'`, payload)
			r.ok("run", "--until-drained")

			keys, err := protect.LoadEncryptionKeys(filepath.Join(r.dir, "keys.json"))
			require.NoError(t, err)
			var fixed atomic.Bool
			var seen atomic.Value
			c := consumer.New(consumer.Options{
				Group: r.name, Topics: []string{r.name}, DB: r.db, Dialect: outbox.Postgres, Decrypt: keys.Decrypt,
				Kafka:        []kgo.Opt{kgo.SeedBrokers(r.brokers), kgo.MetadataMinAge(100 * time.Millisecond), kgo.MetadataMaxAge(500 * time.Millisecond)},
				CreateTopics: &consumer.CreateTopics{Partitions: 1, ReplicationFactor: -1},
				Handler: func(_ context.Context, _ *sql.Tx, e consumer.Event) error {
					if !fixed.Load() {
						return consumer.Permanent(errors.New("no such account"))
					}
					seen.Store([]string{e.ID, e.Type, e.AggregateID, string(e.Header("content-type")), string(e.Payload)})
					return nil
				},
			})
			done := make(chan error, 1)
			go func() { done <- c.Run(t.Context()) }()
			t.Cleanup(func() { require.NoError(t, <-done) })

			dead, _ := readCloudEvent(t, r.awaitDeadLetterRecord())
			require.Equal(t, "/"+r.name, dead.Source())
			require.NotContains(t, string(dead.Data()), "SECRET")
			for _, format := range []string{"table", "json"} {
				shown := r.ok("deadletters", "show", "--group", r.name, "e1", "--payload", "-o", format)
				require.Contains(t, shown, "card")
				require.NotContains(t, shown, "SECRET")
			}
			fixed.Store(true)
			r.ok("deadletters", "replay", "--group", r.name, "e1")
			r.await("the replayed event", func() bool { return seen.Load() != nil })
			require.Equal(t, []string{"e1", "OrderCreated", "k0", "application/json", payload}, seen.Load())
		})
	}
}

func TestCloudEvents_TraceAndVerify(t *testing.T) {
	tier.Full(t)
	for _, profile := range cloudEventsProfiles {
		for name, each := range map[string]func(*testing.T, []string, func(*testing.T, *rig)){"poll": eachDatabase, "log": eachLogRelay} {
			t.Run(profile+"/"+name, func(t *testing.T) {
				each(t, nil, func(t *testing.T, r *rig) {
					r.ownTable()
					r.set("record.profile", profile)
					r.set("record.source", "urn:shop")
					r.ok("run", "--until-drained")
					r.insert(1, 1)
					r.ok("run", "--until-drained")
					e, structured := readCloudEvent(t, r.records()[0])
					require.Equal(t, profile == record.ProfileCloudEventsStructured, structured)
					require.Equal(t, []string{"e1", "OrderCreated", "urn:shop", `{"n": 1}`}, []string{e.ID(), e.Type(), e.Source(), string(e.Data())})
					require.WithinDuration(t, time.Now(), e.Time(), 30*time.Minute)
					if name == "poll" {
						require.Equal(t, "identical", r.traceOf("e1").Record.State)
						require.EqualValues(t, 1, r.verifyReport(0).Checked)
						r.exec(`UPDATE outbox_events SET payload = '{}'`)
						require.Len(t, r.verifyReport(3).Altered, 1)
					}
				})
			})
		}
	}
}

func TestCloudEvents_RelayDeadLetterIsBinary(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.createTopic(r.name+".dead", 1, nil)
	r.set("record.profile", record.ProfileCloudEventsStructured)
	r.set("relay.retry.dead_letter_topic", r.name+".dead")
	r.insert(1, 1)
	r.exec("UPDATE outbox_events SET topic = 'not a topic'")
	r.start("run")
	e, structured := readCloudEvent(t, r.awaitDeadLetterRecord())
	require.False(t, structured)
	require.Equal(t, `{"n": 1}`, string(e.Data()))
	require.Contains(t, r.ok("deadletters", "show", "--topic", r.name+".dead", "e1"), "OrderCreated")
}
