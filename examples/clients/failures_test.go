package clients

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	processing "github.com/postrider/postrider/examples/clients/process"
	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
)

const order = `{"userId": "u0"}`

// produce writes an event to a partition of the test's choice.
func (w *world) produce(t *testing.T, partition int32, id, eventType, payload string, headers ...kgo.RecordHeader) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(w.bootstrapServers), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.DisableClientMetrics(), kgo.MetadataMinAge(100*time.Millisecond), kgo.UnknownTopicRetries(50))
	require.NoError(t, err)
	defer client.Close()
	headers = append(headers, kgo.RecordHeader{Key: "event_id", Value: []byte(id)}, kgo.RecordHeader{Key: "event_type", Value: []byte(eventType)})
	record := &kgo.Record{Topic: w.topic, Partition: partition, Key: []byte(id), Value: []byte(payload), Headers: headers}
	require.NoError(t, client.ProduceSync(t.Context(), record).FirstErr())
}

func (w *world) recorded(t *testing.T, id string) bool {
	t.Helper()
	return w.count(t, `SELECT count(*) FROM inbox_events WHERE event_id = $1`, id) > 0
}

// failFor makes the handler fail for a user, with a message that quotes the payload, until the trigger is dropped.
func (w *world) failFor(t *testing.T, user, sqlState string) {
	t.Helper()
	w.exec(t, `CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS
		$$ BEGIN RAISE 'not for %', NEW.user_id USING ERRCODE = '`+sqlState+`'; END $$`)
	w.exec(t, `CREATE TRIGGER fail BEFORE INSERT ON points FOR EACH ROW WHEN (NEW.user_id = '`+user+`') EXECUTE FUNCTION fail()`)
}

func TestClients_UnknownTypeWaitsAndIgnoredTypeIsPassedOver(t *testing.T) {
	eachProgram(t, func(t *testing.T, w *world) {
		w.exec(t, `INSERT INTO users VALUES ('u0')`)
		w.produce(t, 0, "unknown", "OrderRefunded", order)
		p := w.start(t)
		p.await(t, "a retry", func() bool {
			require.False(t, w.recorded(t, "unknown"), "the unknown type has an inbox row")
			return strings.Contains(p.String(), "event unknown failed, attempt 2")
		})
		w.produce(t, 0, "behind", "OrderCreated", order)
		w.produce(t, 1, "ignored", "OrderViewed", order)
		w.produce(t, 1, "known", "OrderCreated", order)
		p.awaitLog(t, "applied event known")
		p.stop(t)
		require.EqualValues(t, 2, w.lag(t))
		require.Equal(t, 1, w.applied(t))
		require.Equal(t, 1, w.count(t, `SELECT count(*) FROM inbox_events`))
		offsets, err := kadm.NewClient(w.kafka).FetchOffsets(t.Context(), w.group)
		require.NoError(t, err)
		require.Contains(t, offsets[w.topic], int32(0), "the console needs an offset at the waiting event")
	})
}

func TestClients_ReplayAfterAPruneIsRejectedAndSoIsItsDeadLetter(t *testing.T) {
	eachProgram(t, func(t *testing.T, w *world) {
		w.exec(t, `INSERT INTO users VALUES ('u0')`)
		w.exec(t, `INSERT INTO inbox_events (consumer_group, event_id, processed_at) VALUES ($1, 'pruned', now() - interval '40 days')`, w.group)
		brief, admin := w.topic+"-brief", kadm.NewClient(w.kafka) // The test broker keeps records for ever by default.
		_, err := admin.CreateTopic(t.Context(), 1, -1, map[string]*string{"retention.ms": new("3600000")}, brief)
		require.NoError(t, err)
		defer func() { _, _ = admin.DeleteTopic(t.Context(), brief) }()
		require.Eventually(t, func() bool {
			ends, err := admin.ListEndOffsets(t.Context(), brief)
			return err == nil && ends.Error() == nil
		}, time.Minute, 20*time.Millisecond)
		w.postrider(t, "inbox", "prune", "--group", w.group, "--older-than", "30d", "--topics", brief, "--yes", "--database-url", w.databaseURL)
		writtenAgo := func(days int) kgo.RecordHeader {
			at := time.Now().AddDate(0, 0, -days).UTC().Format(time.RFC3339Nano)
			return kgo.RecordHeader{Key: "postrider_replay_origin_time", Value: fmt.Appendf(nil, "%q", at)}
		}
		w.produce(t, 0, "recent", "OrderCreated", order, writtenAgo(20))
		w.produce(t, 0, "pruned", "OrderCreated", order, writtenAgo(40))
		p := w.start(t)
		p.awaitLog(t, "older than the inbox's horizon")
		if w.deadLetters {
			rejected := func() bool {
				require.False(t, w.recorded(t, "pruned"), "the event was applied again")
				return slices.Equal(w.letters(t), []string{"pruned permanent"})
			}
			p.await(t, "a dead letter", rejected)
			for range 2 {
				w.postrider(t, "deadletters", "replay", "--group", w.group, "--all", "--yes")
				p.await(t, "another dead letter", rejected)
			}
			w.postrider(t, "deadletters", "discard", "--group", w.group, "pruned", "--yes")
			p.await(t, "the discard", func() bool { return w.recorded(t, "pruned") })
		} else {
			p.awaitLog(t, "event pruned failed, attempt 2")
		}
		p.stop(t)
		require.True(t, w.recorded(t, "recent"))
		require.Equal(t, 1, w.applied(t))
	})
}

func TestClients_PoisonEventsDoNotEndTheProcess(t *testing.T) {
	eachProgram(t, func(t *testing.T, w *world) {
		w.exec(t, `INSERT INTO users VALUES ('u0')`)
		w.failFor(t, "u1", "P0001")
		w.produce(t, 0, "raises", "OrderCreated", `{"userId": "u1"}`)
		w.produce(t, 0, "garbled", "OrderCreated", `{`)
		w.produce(t, 0, "untyped", "", order)
		w.produce(t, 0, "behind", "OrderCreated", order)
		w.produce(t, 1, "", "OrderCreated", order)
		w.produce(t, 2, "beside", "OrderCreated", order)
		p := w.start(t)
		p.awaitLog(t, "event raises failed, attempt 3")
		p.awaitLog(t, "applied event beside")
		if w.deadLetters {
			p.await(t, "the end of the topic", func() bool { return w.lag(t) == 0 })
			require.ElementsMatch(t, []string{"raises retriable", "garbled undecodable", "untyped undecodable", " no-id"}, w.letters(t))
		} else {
			require.False(t, w.recorded(t, "behind"))
			w.exec(t, `INSERT INTO inbox_events (consumer_group, event_id) VALUES ($1, 'raises'), ($1, 'garbled'), ($1, 'untyped')`, w.group)
		}
		p.awaitLog(t, "applied event behind")
		p.stop(t)
		require.Equal(t, 2, w.applied(t))
	})
}

func TestClients_DatabaseOutageIsWaitedOut(t *testing.T) {
	eachProgram(t, func(t *testing.T, w *world) {
		// The server is shared, so the outage affects only a role of the consumer's own.
		w.exec(t, `CREATE ROLE `+w.group+` LOGIN PASSWORD 'test'`)
		t.Cleanup(func() { w.exec(t, fmt.Sprintf(`DROP OWNED BY %[1]s; DROP ROLE %[1]s`, w.group)) })
		w.exec(t, fmt.Sprintf(`GRANT USAGE ON SCHEMA %[1]s TO %[1]s; GRANT ALL ON ALL TABLES IN SCHEMA %[1]s TO %[1]s`, w.group))
		u, err := url.Parse(w.databaseURL)
		require.NoError(t, err)
		u.User = url.UserPassword(w.group, "test")
		w.databaseURL = u.String()
		w.exec(t, `INSERT INTO users VALUES ('u0')`)
		w.produce(t, 0, "e", "OrderCreated", order)
		release := w.hold(t)
		p := w.start(t)
		w.awaitHeld(t, p)
		w.exec(t, `ALTER ROLE `+w.group+` NOLOGIN`)
		w.exec(t, `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = $1`, w.group)
		p.awaitLog(t, "event e failed, attempt 11") // A failing handler gets ten.
		release()
		w.exec(t, `ALTER ROLE `+w.group+` LOGIN`)
		p.awaitLog(t, "applied event e")
		p.stop(t)
		require.Equal(t, 1, w.applied(t))
	})
}

func TestClients_MissingDeadLetterTopicsAreCreated(t *testing.T) {
	t.Parallel()
	for name, partitions := range map[string]int{"both": 0, "one": 5} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, franz)
			admin := kadm.NewClient(w.kafka)
			_, err := admin.DeleteTopic(t.Context(), w.group+".dead")
			require.NoError(t, err)
			w.group += "_new" // The broker may still list the deleted topic.
			if partitions > 0 {
				_, err = admin.CreateTopic(t.Context(), int32(partitions), 1, nil, w.group+".replay")
				require.NoError(t, err)
				require.Eventually(t, func() bool {
					topics, err := admin.ListTopics(t.Context(), w.group+".replay")
					return err == nil && topics.Error() == nil
				}, time.Minute, 100*time.Millisecond, "the controller confirms a topic before the broker knows it")
			}
			w.produce(t, 0, "e", "OrderCreated", order)
			p := w.start(t)
			p.await(t, "the end of the topic", func() bool { return w.lag(t) == 0 })
			require.Equal(t, []string{"e permanent"}, w.letters(t))
			topics, err := admin.ListTopics(t.Context(), w.group+".dead", w.group+".replay")
			require.NoError(t, err)
			require.NoError(t, topics.Error())
			require.Len(t, topics[w.group+".dead"].Partitions, len(topics[w.group+".replay"].Partitions))
		})
	}
}

func TestClients_LogsHaveNoPayload(t *testing.T) {
	eachProgram(t, func(t *testing.T, w *world) {
		w.failFor(t, "secret", "23514")
		w.produce(t, 0, "e", "OrderCreated", `{"userId": "secret"}`)
		p := w.start(t)
		p.awaitLog(t, "SQLSTATE 23514")
		p.stop(t)
		require.NotContains(t, p.String(), "secret")
	})
}

func TestClients_RebalanceDuringARetryLeavesNoPartitionWaiting(t *testing.T) {
	eachProgram(t, func(t *testing.T, w *world) {
		w.exec(t, `INSERT INTO users VALUES ('u0'), ('u1')`)
		w.failFor(t, "u1", "40001")
		for partition := range int32(3) {
			w.produce(t, partition, fmt.Sprint("retried-", partition), "OrderCreated", `{"userId": "u1"}`)
		}
		first := w.start(t)
		first.awaitLog(t, "SQLSTATE 40001")
		for partition := range int32(3) {
			w.produce(t, partition, fmt.Sprint("behind-", partition), "OrderCreated", order)
		}
		// A single new member might be assigned only the partitions of the replay topic.
		var others []*process
		for range 2 {
			others = append(others, w.start(t))
		}
		first.await(t, "another member's attempt", func() bool { return strings.Contains(fmt.Sprint(others), "SQLSTATE 40001") })
		for _, p := range others {
			p.kill(t)
		}
		require.Zero(t, w.applied(t))
		require.EqualValues(t, 6, w.lag(t))
		w.exec(t, `DROP TRIGGER fail ON points`)
		first.await(t, "the end of the topic", func() bool { return w.lag(t) == 0 })
		first.stop(t)
		require.Equal(t, 6, w.applied(t))
	})
}

func TestProcess_MisbehavingHandlerEndsInADeadLetter(t *testing.T) {
	t.Parallel()
	w := newWorld(t, franz)
	handlers := map[string]processing.Handler{
		"panics":       func(context.Context, *sql.Tx, []byte) error { panic("bug") },
		"rolls-back":   func(_ context.Context, tx *sql.Tx, _ []byte) error { return tx.Rollback() },
		"loses-a-peer": func(context.Context, *sql.Tx, []byte) error { return io.ErrUnexpectedEOF },
		"swallows-an-error": func(_ context.Context, tx *sql.Tx, _ []byte) error {
			tx.Exec(`SELECT 1/0`)
			return nil
		},
	}
	for name := range handlers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var dead inbox.Record
			p := processing.Processor{DB: w.db, Inbox: inbox.New(outbox.Postgres, w.group, inbox.Options{}), Handlers: handlers}
			p.DeadLetter = func(_ context.Context, r inbox.Record) error { dead = r; return nil }
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			headers := []inbox.Header{{Name: "event_id", Value: []byte(name)}, {Name: "event_type", Value: []byte(name)}}
			require.NoError(t, p.Process(ctx, inbox.Record{Headers: headers}))
			require.Contains(t, dead.Headers, inbox.Header{Name: "postrider_dead_class", Value: []byte("retriable")})
			require.False(t, w.recorded(t, name))
		})
	}
}
