package console

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/kafka/copytopic"
	"github.com/postrider/postrider/internal/position/offsetmeta"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
	"github.com/postrider/postrider/schema"
)

const successBadge = `<span class="badge ok">`

func TestReplay_IsNotAppliedUntilTheGroupHasReadIt(t *testing.T) {
	t.Parallel()
	for name, action := range map[string]string{"replay": "replay-letters?group=points", "release": "release-keys?group=points&key=a"} {
		t.Run(name, func(t *testing.T) {
			f := newRunningFixture(t)
			f.produce("orders", "a", f.now, "event_id", "a1")
			f.commit("orders", 1, 0)
			f.park("a", 1, "permanent")
			f.park("a", 2, "behind")
			f.park("a", 3, "behind")
			job, pages := "/jobs/"+f.finish(f.plan(action)).ID, []string{"/deadletter?group=points&id=a1", "/event?id=a1&topic=orders"}
			f.get(job).want(200, "Not applied yet: 3", "has no members", "data-refresh").without(successBadge)
			f.get("/blocked?group=points").want(200, "Replay not applied yet")
			for _, page := range pages {
				f.get(page).want(200, "The replay is not applied yet", "has no members", "data-refresh")
			}
			require.Equal(t, "warning replays_unapplied", f.firstVerdict())
			f.get("/").want(200, "3 replayed events are not applied yet")

			f.catchUp("points.replay")
			f.get(job).want(200, successBadge, "Applied: 3").without("data-refresh", "has no members")
			for _, page := range pages {
				f.get(page).want(200, "has applied the replay").without("not applied yet")
			}
		})
	}
}

func TestReplay_BehindAnotherKeysFailureIsConfirmedOnlyByTheInbox(t *testing.T) {
	f := newRunningFixture(t)
	f.startConsumers()
	f.park("a", 1, "permanent")
	f.park("a", 2, "behind")
	f.park("b", 3, "permanent")
	job := "/api/v1/jobs/" + f.finish(f.plan("replay-letters?group=points")).ID
	f.commit("points.replay", 0, 1, failing(0, "orders"))
	f.get(job).want(200, `"now":[{"state":"unapplied","count":2},{"state":"unconfirmed","count":1}]}`)

	_, err := schema.Apply(t.Context(), f.db, outbox.SQLite, schema.Inbox)
	f.must(err)
	f.exec("INSERT INTO inbox_events (consumer_group, event_id) VALUES ('points', 'b3'), ('search', 'a1')")
	f.get(job).want(200, `"now":[{"state":"unapplied","count":2},{"state":"closed","count":1}]}`)
}

func TestReplay_WithoutAnIDOrARecordIsNeverCalledApplied(t *testing.T) {
	f := newRunningFixture(t)
	f.produce("points.dead", "k", f.now, copyHeaders("", 0, "no-id", "no id")...)
	f.park("a", 1, "permanent")
	job := "/jobs/" + f.finish(f.plan("replay-letters?group=points")).ID
	f.get(job).want(200, "Not applied yet: 1", "that are not applied yet: 1")
	f.get("/deadletter?group=points&id=0:0").want(200, "not applied yet")
	f.expire("points.replay", 3)
	f.get(job).want(200, "Not confirmed").without(successBadge, "Applied:")
	f.get("/deadletter?group=points&id=a1").want(200, "Cannot tell whether")
}

func TestDiscard_WaitsOnlyForAConsumerThatParksKeys(t *testing.T) {
	f := newRunningFixture(t)
	f.park("a", 1, "permanent")
	f.write("points", "orders", "of-another-client", "k")
	job := "/jobs/" + f.finish(f.plan("discard-letters?group=points")).ID
	f.get(job).want(200, "has not read that yet: 1", "Discarded: 1").without(successBadge)
	f.get("/deadletter?group=points&id=a1").want(200, "has not read the discard")
	f.get("/deadletter?group=points&id=of-another-client").want(200).without("data-repair")
	require.Equal(t, "healthy", f.firstVerdict())
	f.catchUp("points.replay")
	f.get(job).want(200, successBadge, "Discarded: 2")
}

func (f deadLetterFixture) backfill(group, origin string, at time.Time) {
	feed, err := deadletters.NewFeed(f.t.Context(), f.server.Config.Cluster, group, group+".dead")
	f.must(err)
	defer feed.Close()
	r := &kgo.Record{Key: []byte("k"), Timestamp: at}
	for name, value := range map[string]string{"postrider_dead_group": group, "postrider_dead_topic": origin, "postrider_dead_event_id": "old", copytopic.HeaderBackfill: "1"} {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	f.must(feed.Send(f.t.Context(), []*kgo.Record{r}))
}

func TestGap_NamesBothRemediesUnlessABackfillRuns(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		origin  string
		age     time.Duration
		read    bool
		running bool
	}{
		"no backfill":             {},
		"unread":                  {origin: "orders", age: time.Hour, running: true},
		"between two batches":     {origin: "orders", read: true, running: true},
		"interrupted":             {origin: "orders", age: time.Hour, read: true},
		"of another outbox's gap": {origin: "salaries"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newRunningFixture(t)
			f.produce("orders", "k", f.now)
			f.commit("orders", 0, 0)
			f.expire("orders", 1)
			if c.origin != "" {
				f.backfill("points", c.origin, f.now.Add(-c.age))
			}
			if c.read {
				f.catchUp("points.replay")
			}
			require.Equal(t, "warning consumers_waiting", f.firstVerdict())
			f.get("/").want(200, "A consumer has a gap")
			for _, path := range []string{"/", "/blocked?group=points"} {
				notice := f.get(path).want(200).without(`id="blocked"`).urlIn(`(?s)data-gap="points"(.*?)recipes.md#closing-a-gap`)
				if c.running {
					require.Contains(t, notice, "A backfill is filling the gap")
					require.NotContains(t, notice, "inbox resume")
				} else {
					require.Regexp(t, `(?s)inbox backfill --inbox '?points=URL.*inbox resume --group points`, notice)
				}
			}
		})
	}
}

func TestBackfill_OfANewGroupShowsAndIsNoProblem(t *testing.T) {
	f := newRunningFixture(t)
	admin := kadm.NewClient(f.client)
	_, err := admin.CreateTopic(t.Context(), 1, 1, nil, "ledger.replay")
	f.must(err)
	f.backfill("ledger", "orders", f.now)
	f.backfill("ledger", "orders", f.now)
	f.must(admin.CommitAllOffsets(t.Context(), "ledger", kadm.Offsets{"ledger.replay": {0: {Topic: "ledger.replay", At: 1}}}))
	require.Equal(t, "healthy", f.firstVerdict())
	f.get("/").want(200, "is being backfilled", "ledger", "1 record waits for the consumer")
	f.get("/blocked?group=ledger").want(200, "No blocked keys")
}

func TestBackfill_OfANewGroupShowsTheEventAtWhichItFails(t *testing.T) {
	f := newRunningFixture(t)
	f.startConsumers()
	admin := kadm.NewClient(f.client)
	_, err := admin.CreateTopic(t.Context(), 1, 1, nil, "ledger.replay")
	f.must(err)
	f.backfill("ledger", "orders", f.now)
	report := offsetmeta.Report{At: time.Now(), Partitions: []offsetmeta.Partition{{Keys: 1, Events: []offsetmeta.Event{failing(0, "orders")}}}}
	f.must(admin.CommitAllOffsets(t.Context(), "ledger", kadm.Offsets{"ledger.replay": {0: {Topic: "ledger.replay", Metadata: report.Encode()}}}))
	require.Equal(t, "warning consumers_waiting", f.firstVerdict())
	f.get("/blocked?group=ledger").want(200, "KeyError at points.py:42").without(`id="blocked"`)
}

func TestReleasePreview_GivesUpOnlyWhatKafkaNoLongerHas(t *testing.T) {
	f := newDeadLetterFixture(t)
	_, err := schema.Apply(t.Context(), f.db, outbox.SQLite, schema.Inbox)
	f.must(err)
	f.produce("orders", "a", f.now, "event_id", "a1")
	f.exec("INSERT INTO inbox_parked (consumer_group, event_id, topic, record_key, kafka_partition, kafka_offset) VALUES ('points', 'a1', 'orders', 'a', 0, 0)")
	const preview = "/actions/release-keys?group=points&key=a"
	f.get(preview).want(200, "Kafka still has (1)").without("will not be applied")
	f.expire("orders", 1)
	f.get(preview).want(200, "will not be applied").without("Kafka still has")
}
