package main

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/inboxtable"
	"github.com/postrider/postrider/relay/internal/ops/verify"
	"github.com/postrider/postrider/relay/internal/store"
)

// audit is a desk whose events e-0, e-1 and so on are published under one key, and whose database is also the inbox of the
// group points. The test writes what its consumer would.
type audit struct {
	*desk
	t      *testing.T
	client *kgo.Client
	flags  []string
}

func newAudit(t *testing.T, types []string, flags ...string) *audit {
	t.Parallel()
	a := &audit{desk: newDesk(t), t: t, flags: flags}
	var err error
	a.client, err = kgo.NewClient(kgo.SeedBrokers(a.kafka), kgo.DisableClientMetrics())
	require.NoError(t, err)
	t.Cleanup(a.client.Close)
	for _, topic := range []string{"points.dead", "points.replay", "refunds"} {
		_, err = kadm.NewClient(a.client).CreateTopic(t.Context(), 1, 1, nil, topic)
		require.NoError(t, err)
	}
	for n, eventType := range types {
		a.write(t, outbox.Event{ID: fmt.Sprint("e-", n), AggregateType: "Order", AggregateID: "7", Type: eventType, Topic: "orders", Payload: []byte(`{"card":"secret"}`)})
	}
	a.run(exitDone, "run", "--until-drained")
	return a
}

func placed(n int) []string { return strings.Fields(strings.Repeat("Placed ", n)) }

func (a *audit) run(wantCode int, args ...string) string {
	a.t.Helper()
	code, out, errOut := a.do(a.t, append(args, a.flags...)...)
	require.Equal(a.t, wantCode, code, out+errOut)
	require.NotContains(a.t, out+errOut, "secret")
	return out + errOut
}

func (a *audit) exec(format string, args ...any) { execute(a.t, a.db, fmt.Sprintf(format, args...)) }

func (a *audit) applied(ids ...string) {
	for _, id := range ids {
		a.exec("INSERT INTO inbox_events (consumer_group, event_id) VALUES ('points', '%s')", id)
	}
}

func (a *audit) parked(id string) {
	a.exec("INSERT INTO inbox_parked (consumer_group, event_id, topic, kafka_partition, kafka_offset) VALUES ('points', '%s', 'orders', 0, 0)", id)
}

// readTo puts the position before an event, or at the log's end if there is none.
func (a *audit) readTo(id string) {
	admin := kadm.NewClient(a.client)
	ends, err := admin.ListEndOffsets(a.t.Context(), "orders")
	require.NoError(a.t, err)
	topics, err := admin.ListTopics(a.t.Context(), "orders")
	require.NoError(a.t, err)
	topicID := topics["orders"].ID
	ends.Each(func(end kadm.ListedOffset) {
		a.exec("REPLACE INTO inbox_watermarks (consumer_group, stream, record_key, version) VALUES ('points', 'position orders', '%s:%d', "+
			"coalesce((SELECT kafka_offset FROM outbox_events WHERE event_id = '%s' AND kafka_partition = %[2]d), %[4]d))", hex.EncodeToString(topicID[:]), end.Partition, id, end.Offset)
	})
}

func (a *audit) expireBefore(id string) {
	var partition int32
	var offset int64
	require.NoError(a.t, a.db.QueryRow("SELECT kafka_partition, kafka_offset FROM outbox_events WHERE event_id = ?", id).Scan(&partition, &offset))
	var offsets kadm.Offsets
	offsets.AddOffset("orders", partition, offset, -1)
	_, err := kadm.NewClient(a.client).DeleteRecords(a.t.Context(), offsets)
	require.NoError(a.t, err)
}

func (a *audit) deadLetter(group, id string) {
	r := &kgo.Record{Topic: "points.dead", Key: []byte("7"), Value: []byte("{}")}
	for _, h := range [][2]string{{"event_id", id}, {consumer.HeaderGroup, group}, {consumer.HeaderTopic, "orders"}, {consumer.HeaderEventID, id}, {consumer.HeaderClass, "permanent"}} {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h[0], Value: []byte(h[1])})
	}
	require.NoError(a.t, a.client.ProduceSync(a.t.Context(), r).FirstErr())
}

// closeLetter writes the audit record of a replay or discard.
func (a *audit) closeLetter(offset int, state string) {
	require.NoError(a.t, a.client.ProduceSync(a.t.Context(), &kgo.Record{Topic: "points.dead", Headers: []kgo.RecordHeader{
		{Key: "postrider_dead_action", Value: []byte(state)}, {Key: "postrider_dead_action_of", Value: []byte("0:" + strconv.Itoa(offset))}}}).FirstErr())
}

func (a *audit) age(id string, created, sent time.Duration) {
	a.exec("UPDATE outbox_events SET created_at = '%s', sent_at = '%s' WHERE event_id = '%s'", ago(created), ago(sent), id)
}

func ago(d time.Duration) string { return time.Now().Add(-d).UTC().Format("2006-01-02T15:04:05.000Z") }

func (a *audit) verify(wantCode int, flags ...string) *verify.InboxReport {
	a.t.Helper()
	var report verify.Report
	require.NoError(a.t, json.Unmarshal([]byte(a.run(wantCode, append([]string{"verify", "-o", "json", "--inbox", "points=" + a.url}, flags...)...)), &report))
	require.Zero(a.t, report.Totals)
	return report.Inbox
}

func findingIDs(lists ...[]verify.Finding) (ids []string) {
	for _, list := range lists {
		for _, f := range list {
			ids = append(ids, f.EventID)
		}
	}
	return ids
}

func TestVerifyInbox_SortsEachEvent(t *testing.T) {
	a := newAudit(t, placed(10))
	require.Contains(t, a.run(exitNotFound, "verify", "--inbox", "points="+a.url), "has no positions in this database")
	a.applied("e-0", "e-1", "e-2", "e-7")
	a.exec("INSERT INTO inbox_events (consumer_group, event_id) VALUES ('other', 'e-6')")
	for _, id := range []string{"e-1", "e-2", "e-3", "e-3", "e-5", "e-7"} {
		a.deadLetter("points", id)
	}
	a.deadLetter("other", "e-6")
	for offset, state := range map[int]string{0: "replayed", 1: "discarded", 2: "replayed", 4: "replayed"} {
		a.closeLetter(offset, state)
	}
	a.parked("e-3")
	a.parked("e-4")
	a.readTo("e-8")

	r := a.verify(exitFindings)
	require.Equal(t, verify.InboxTotals{Applied: 2, Discarded: 1, Dead: 2, Waiting: 2, Unread: 2, Missing: 1}, r.Totals)
	require.Equal(t, []string{"e-2", "e-3", "e-7", "e-4", "e-5", "e-8", "e-9", "e-6"}, findingIDs(r.Discarded, r.Dead, r.Waiting, r.Unread, r.Missing))
	require.Equal(t, []string{"e-8"}, findingIDs(a.verify(exitFindings, "--limit", "1").Unread))
	require.Regexp(t, `(?s)missing +e-6 +orders\[\d\]@6 .*10 events: 2 applied, 1 discarded, 2 dead, 2 waiting, 2 unread, 1 missing\n`,
		a.run(exitFindings, "verify", "--inbox", "points="+a.url))
	a.run(exitDone, "verify")
}

func TestVerifyInbox_PassesOnlyOnceEveryEventIsAccountedFor(t *testing.T) {
	a := newAudit(t, placed(2))
	a.write(t, outbox.Event{ID: "refund", AggregateType: "Order", AggregateID: "7", Type: "Refunded", Topic: "refunds", Payload: []byte("{}")})
	a.run(exitDone, "run", "--until-drained")
	a.write(t, order(9, "orders")) // It is not published.
	a.applied("e-0")
	a.readTo("e-1")
	require.Equal(t, verify.InboxTotals{Applied: 1, Unread: 1}, a.verify(exitFindings).Totals)

	a.applied("e-1") // A consumer saves its position later, and so does a backfill.
	r := a.verify(exitDone)
	require.Equal(t, verify.InboxTotals{Applied: 2}, r.Totals)
	require.Equal(t, [][]string{{"orders"}, {"refunds"}}, [][]string{r.Topics, r.OtherTopics})

	a.deadLetter("points", "e-1")
	a.closeLetter(0, "discarded")
	require.Equal(t, verify.InboxTotals{Applied: 1, Discarded: 1}, a.verify(exitDone).Totals)

	a.exec("DELETE FROM inbox_events WHERE event_id = 'e-0'")
	_, err := inboxtable.Group{Name: "points", Table: ops.TableOn(outbox.SQLite, a.db)}.Skip(t.Context(), "e-0")
	require.NoError(t, err)
	require.Equal(t, verify.InboxTotals{Discarded: 2}, a.verify(exitDone).Totals)
}

func TestVerifyInbox_ListsATypeWithoutRowsApart(t *testing.T) {
	a := newAudit(t, []string{"Placed", "Viewed", "Viewed", "Viewed", "Placed"})
	a.applied("e-0", "e-1", "e-4")
	a.deadLetter("points", "e-1") // The type was unknown at first, and the discard has left a row.
	a.closeLetter(0, "discarded")
	a.readTo("")
	r := a.verify(exitFindings)
	require.Equal(t, verify.InboxTotals{Applied: 2, Discarded: 1, Unrecorded: 2}, r.Totals)
	require.Equal(t, []verify.TypeWithoutRows{{Type: "Viewed", Events: 2, First: "e-2"}}, r.Types)
	require.Equal(t, verify.InboxTotals{Applied: 2, Discarded: 1, Ignored: 2}, a.verify(exitDone, "--ignore-type", "Viewed").Totals)

	a.exec("DELETE FROM inbox_events WHERE event_id = 'e-4'")
	require.Equal(t, []string{"e-4"}, findingIDs(a.verify(exitFindings, "--ignore-type", "Viewed", "--ignore-type", "Placed").Missing))
	a.run(exitUsage, "verify", "--ignore-type", "Viewed")
}

func TestVerifyInbox_AGapIsUnreadUntilThePositionPassesIt(t *testing.T) {
	for name, columns := range map[string][]string{"receipts": nil, "no receipts": {"kafka_topic", "kafka_partition", "kafka_offset"}} {
		t.Run(name, func(t *testing.T) {
			a := newAudit(t, placed(4))
			for _, column := range columns {
				a.flags = append(a.flags, "--set", "outbox.columns."+column+"=-")
			}
			a.applied("e-0")
			a.readTo("e-1")
			a.expireBefore("e-3")
			r := a.verify(exitFindings)
			require.Equal(t, verify.InboxTotals{Applied: 1, Unread: 3}, r.Totals)
			require.Contains(t, r.Unread[1].Detail, "closing-a-gap")
			require.NotContains(t, r.Unread[2].Detail, "inbox backfill")

			a.applied("e-1")
			a.readTo("")
			require.Equal(t, []string{"e-2", "e-3"}, findingIDs(a.verify(exitFindings).Missing))
			a.applied("e-2", "e-3")
			a.verify(exitDone)
		})
	}
}

func TestVerifyInbox_FollowsAReplay(t *testing.T) {
	a := newAudit(t, placed(3))
	a.applied("e-0", "e-1")
	a.readTo("")
	a.run(exitDone, "events", "replay", "e-1", "e-2", "--yes")
	require.Equal(t, verify.InboxTotals{Applied: 2, Unread: 1}, a.verify(exitFindings).Totals, "queued events were published")
	a.run(exitDone, "run", "--until-drained")
	require.Equal(t, verify.InboxTotals{Applied: 2, Unread: 1}, a.verify(exitFindings).Totals)
	a.readTo("")
	require.Equal(t, verify.InboxTotals{Applied: 2, Missing: 1}, a.verify(exitFindings).Totals)
}

func TestVerifyInbox_KnowsAnEventByTheConsumersID(t *testing.T) {
	a := newAudit(t, placed(3), "--set", "record.profile=debezium", "--set", "record.headers.format=json")
	reader, err := kgo.NewClient(kgo.SeedBrokers(a.kafka), kgo.ConsumeTopics("orders"))
	require.NoError(t, err)
	defer reader.Close()
	first := inboxtable.Identify(reader.PollRecords(t.Context(), 1).Records()[0])
	require.NotEqual(t, "e-0", first.ID)
	a.applied(first.ID, strings.Replace(first.ID, "e-0", "e-1", 1))
	a.readTo("")
	require.Equal(t, []string{"e-2"}, findingIDs(a.verify(exitFindings).Missing))
}

func TestVerifyInbox_StartsAtTheHorizon(t *testing.T) {
	const day = 24 * time.Hour
	a := newAudit(t, placed(4))
	a.age("e-0", 9*day, 9*day)
	a.age("e-1", 5*day+time.Second, 5*day-5*time.Second) // It was applied just before the horizon, and marked just after it.
	a.age("e-2", 9*day, day)                             // It was scheduled.
	a.exec("INSERT INTO inbox_horizon (consumer_group, horizon) VALUES ('points', '%s')", ago(5*day))
	a.applied("e-3")
	a.readTo("")
	require.Equal(t, verify.InboxTotals{Applied: 1, Missing: 1, BeforeHorizon: 1}, a.verify(exitFindings).Totals)

	a.applied("e-2")
	r := a.verify(exitDone)
	require.Equal(t, "the inbox's horizon", r.SinceReason)
	a.verify(exitDone, "--since", r.Since)
	require.Empty(t, a.verify(exitFindings, "--since", "10d").Missing)
	require.Contains(t, a.run(exitFindings, "verify", "--inbox", "points="+a.url, "--until", "6d"), "before the inbox's horizon")
	require.Equal(t, "the outbox's retention", a.verify(exitDone, "--set", "retention.sent=2d").SinceReason)
}

func TestVerify_ARangeBeforeTheRetentionCannotBeProven(t *testing.T) {
	a := newAudit(t, placed(1))
	a.run(exitDone, "verify", "--since", "14d", "--until", "7d")
	a.flags = []string{"--set", "retention.sent=7d"}
	for _, period := range [][]string{{"--since=14d", "--until=7d"}, {"--since=8d"}, {"--until=8d"}} {
		require.Contains(t, a.run(exitFindings, append([]string{"verify"}, period...)...), "before the outbox's retention, so it cannot be proven")
	}
	for _, period := range [][]string{nil, {"--since=7d"}, {"--until=1d"}} {
		a.run(exitDone, append([]string{"verify"}, period...)...)
	}
}

func TestVerifyInbox_IsNotMisledByChangesBetweenItsReads(t *testing.T) {
	a := newAudit(t, placed(3))
	afterLookup := func(change func()) verify.InboxTotals {
		var report verify.Report
		c := &cli{errOut: io.Discard}
		c.config.databaseURL, c.config.bootstrapServers = a.url, a.kafka
		require.NoError(t, c.withChecker(t.Context(), func(_ *store.Target, box store.Outbox, checker *verify.Checker) (err error) {
			report, err = checker.Verify(t.Context(), box, verify.Options{Limit: 1,
				Inbox: &verify.InboxOptions{Group: inboxtable.Group{Name: "points", Table: ops.TableOn(outbox.SQLite, a.db)}, DB: a.db, Dialect: outbox.SQLite},
				Progress: func(what string, _ int64) {
					if strings.Contains(what, "inbox") {
						change()
					}
				}})
			return err
		}))
		return report.Inbox.Totals
	}
	a.applied("e-0")
	a.readTo("e-1")
	require.Equal(t, verify.InboxTotals{Applied: 1, Unread: 2}, afterLookup(func() { a.applied("e-1"); a.readTo("e-2") }), "a consumer goes on")
	a.readTo("")
	require.Equal(t, verify.InboxTotals{Applied: 2, Missing: 1}, afterLookup(func() {}))
	require.Equal(t, verify.InboxTotals{Applied: 2, Unread: 1}, afterLookup(func() { a.readTo("e-2") }), "a restore took the row")
	require.Equal(t, verify.InboxTotals{Applied: 1, Discarded: 1, Unread: 1}, afterLookup(func() { a.deadLetter("points", "e-1"); a.closeLetter(0, "discarded") }))
}
