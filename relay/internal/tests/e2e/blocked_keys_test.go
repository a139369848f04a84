package e2e

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/ops/blocked"
	"github.com/postrider/postrider/relay/internal/tests/testprocess"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// fussyConsumer is a group named like the rig's topic, whose handler rejects e1 until it is fixed.
type fussyConsumer struct {
	*rig
	fixed   atomic.Bool
	blocked atomic.Int64
	log     testprocess.Output
	stop    func()
}

// consumeFrom applies the events of source's topic to the rig's database.
func (r *rig) consumeFrom(source *rig) *fussyConsumer { return r.consumeWith(source, consumer.Park) }

func (r *rig) consumeWith(source *rig, policy consumer.Policy, retries ...consumer.RetryTopic) *fussyConsumer {
	return r.consumeInto(source, "", policy, retries...)
}

func (r *rig) consumeInto(source *rig, deadTopic string, policy consumer.Policy, retries ...consumer.RetryTopic) *fussyConsumer {
	c, name := &fussyConsumer{rig: r}, source.name
	source.t.Cleanup(func() {
		_, _ = r.admin.DeleteTopics(context.Background(), name+".dead", name+".replay", name+".retry.1", name+"-dlq")
	})
	r.createEffects()
	ctx, cancel := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		assert.NoError(r.t, consumer.New(consumer.Options{
			Group: name, Topics: []string{name}, DB: r.db, Dialect: dialectOfRig(r), OnFailure: policy, RetryTopics: retries, DeadLetterTopic: deadTopic,
			Kafka:        []kgo.Opt{kgo.SeedBrokers(r.brokers), kgo.MetadataMinAge(100 * time.Millisecond)},
			CreateTopics: &consumer.CreateTopics{Partitions: 1}, CommitInterval: r.commitInterval,
			Logger: slog.New(slog.NewJSONHandler(&c.log, nil)),
			Hooks:  consumer.Hooks{Blocked: func(_, _ string, keys int) { c.blocked.Store(int64(keys)) }},
			Handler: func(ctx context.Context, tx *sql.Tx, e consumer.Event) (err error) {
				if err = errors.New("no such account"); e.ID != "e1" || c.fixed.Load() {
					_, err = tx.ExecContext(ctx, fmt.Sprintf("INSERT INTO effects (event_id, message_key) VALUES ('%s', '%s')", e.ID, e.Key))
				} else if len(retries) == 0 {
					err = consumer.Permanent(err)
				}
				return err
			},
		}).Run(ctx))
	})
	c.stop = func() {
		cancel()
		running.Wait()
	}
	r.t.Cleanup(func() {
		if c.stop(); r.t.Failed() {
			r.t.Log("the consumer's log:\n" + c.log.String())
		}
	})
	return c
}

func (c *fussyConsumer) awaitParked(n int) {
	c.await("parked events", func() (done bool) {
		require.NoError(c.t, c.db.QueryRow(fmt.Sprintf("SELECT COUNT(*) >= %d FROM inbox_parked", n)).Scan(&done))
		return done
	})
}

func (r *rig) blockedKeys() (keys []blocked.Key) {
	require.NoError(r.t, json.Unmarshal([]byte(r.ok("inbox", "blocked", "--group", r.name, "-o", "json")), &keys))
	return keys
}

func (r *rig) requireBlocked(state string, waiting int) {
	r.t.Helper()
	keys := r.blockedKeys()
	require.Len(r.t, keys, 1)
	require.Equal(r.t, []any{"k0", r.name, "e1", state, waiting}, []any{keys[0].Key, keys[0].Topic, *keys[0].EventID, keys[0].State, keys[0].Waiting})
}

// expire deletes the first records of a topic with one partition, as its retention would.
func (r *rig) expire(topic string, records int64) {
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, records, -1)
	deleted, err := r.admin.DeleteRecords(r.t.Context(), offsets)
	require.NoError(r.t, errors.Join(err, deleted.Error()))
}

// expireEvents empties the event topic, from which a release would otherwise recover an event.
func (r *rig) expireEvents() {
	ends, err := r.admin.ListEndOffsets(r.t.Context(), r.name)
	require.NoError(r.t, err)
	deleted, err := r.admin.DeleteRecords(r.t.Context(), ends.Offsets())
	require.NoError(r.t, errors.Join(err, deleted.Error()))
}

func TestBlockedKey_OneReplayFreesItWhileItIsWrittenTo(t *testing.T) {
	onlyOn(t, []string{onPostgres, onMySQL, onSQLite}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.start("run")
		c := r.consumeFrom(r)
		want := idHistory(r.insert(3, 1))
		c.awaitParked(3)
		r.requireBlocked("dead", 2)
		require.Regexp(t, `blocked by +e1`, r.ok("deadletters", "show", "--group", r.name, "e3"))
		require.Regexp(t, `blocks +2 later`, r.ok("deadletters", "show", "--group", r.name, "e1"))

		c.fixed.Store(true)
		replay := r.start("deadletters", "replay", "--group", r.name, "--all", "--yes", "--reason", "handler fixed")
		for tail := 0; tail < 100; time.Sleep(10 * time.Millisecond) {
			if want.add(r.insert(1, 1)); exited(replay) {
				tail++
			}
		}
		require.Zero(t, replay.wait())
		r.awaitEffects(want)
		require.Empty(t, r.blockedKeys())
		require.Equal(t, "handler fixed", r.auditEntries()[0].Reason)
		require.Regexp(t, `"replayed event handled".*"event_id":"e1".*"retry_count":0`, c.log.String())
	})
}

func TestBlockedKey_DiscardSaysThatItStaysBlocked(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.insert(3, 1)
	r.drainLog()
	c := r.consumeFrom(r)
	c.awaitParked(3)
	r.await("the gauge", func() bool { return c.blocked.Load() == 1 })
	require.NotContains(t, r.refusal(3, "doctor", "--inbox"), "deadletters.retention")
	altered, err := r.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "retention.ms", Value: new("3600000")}}, r.name+".dead")
	require.NoError(t, errors.Join(err, altered[0].Err))
	r.await("the findings", func() bool {
		_, ids, _ := r.diagnose("--inbox")
		return slices.Equal(ids, []string{"deadletters.expiring", "inbox.blocked"})
	})
	require.Regexp(t, `(?s)warning: deadletters.retention.*kafka-configs.sh.*retention.ms=-1`, r.refusal(3, "doctor", "--inbox"))
	list := r.ok("deadletters", "list", "--group", r.name, "--after", "0:0", "--error", "earlier", "--status", "open", "--since", "2020-01-01", "-o", "json")
	require.Equal(t, 2, strings.Count(list, `"expires_at": "2`))

	_, said, code := r.run("deadletters", "discard", "--group", r.name, "e1")
	require.Zero(t, code)
	require.Contains(t, said, "still blocked")
	r.ok("inbox", "release", "--group", r.name, "--key", "k0", "--reason", "test order", "--yes")
	r.awaitEffects(idHistory{"k0": {"e2", "e3"}})
	r.await("the gauge", func() bool { return c.blocked.Load() == 0 })
	require.Contains(t, c.log.String(), "event discarded by an operator")
}

func TestBlockedKey_ReleaseAfterItsRecordExpired(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onMariaDB}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(3, 1)
		r.drainLog()
		c := r.consumeFrom(r)
		c.awaitParked(3)
		advice := func() string { _, stderr, _ := r.run("inbox", "blocked", "--group", r.name); return stderr }
		require.NotContains(t, advice(), "lost events")
		r.expire(r.name+".dead", 1)
		r.expireEvents()
		r.requireBlocked("lost", 2)
		require.Contains(t, advice(), "gives up only those that Kafka no longer has")
		release := []string{"inbox", "release", "--group", r.name, "--key", "k0", "--reason", "expired"}
		require.Contains(t, r.ok(append(release, "--dry-run")...), "would replay 2 records of key k0 and give up on 1 lost event")
		require.Contains(t, r.ok(append(release, "--yes")...), "2 records replayed, 1 lost event given up")
		r.awaitEffects(idHistory{"k0": {"e2", "e3"}})
		require.Equal(t, "release-keys", r.auditEntries()[0].Action)

		c.fixed.Store(true)
		r.ok("events", "replay", "e1")
		r.drainLog()
		r.awaitEffects(idHistory{"k0": {"e2", "e3", "e1"}})
	})
}

func TestBlockedKey_ReleaseWithoutTheTopic(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	r.insert(2, 1)
	r.drainLog()
	c := r.consumeFrom(r)
	c.awaitParked(2)
	c.stop() // It would create the topic again.
	_, err := r.admin.DeleteTopics(t.Context(), r.name+".dead")
	require.NoError(t, err)
	r.await("the deletion", func() bool { return r.blockedKeys()[0].State == "lost" })
	_, said, code := r.run("inbox", "release", "--group", r.name, "--key", "k0", "--reason", "topic deleted", "--yes")
	require.Zero(t, code)
	require.Contains(t, said, r.name+".dead does not exist")
	r.requireBlocked("retrying", 1)
}

func TestBlockedKey_ReleaseAfterTheTopicIsCreatedAgain(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	r.start("run")
	r.insert(2, 1)
	c := r.consumeFrom(r)
	c.awaitParked(2)
	_, err := r.admin.DeleteTopics(t.Context(), r.name+".dead")
	require.NoError(t, err)
	r.await("the deletion", func() bool { return r.blockedKeys()[0].State == "lost" })
	r.insert(1, 1)
	c.awaitParked(3)
	c.fixed.Store(true)
	require.Contains(t, r.ok("inbox", "release", "--group", r.name, "--key", "k0", "--reason", "topic deleted", "--yes"), "2 records recovered")
	r.awaitEffects(idHistory{"k0": {"e1", "e2", "e3"}})
}

func TestBlockedKey_InARetryTopicIsNotGivenUp(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	r.insert(2, 1)
	r.drainLog()
	c := r.consumeWith(r, consumer.Park, consumer.RetryTopic{Delay: time.Hour})
	c.awaitParked(2)
	c.stop()
	require.Contains(t, r.ok("inbox", "release", "--group", r.name, "--key", "k0", "--reason", "hasty", "--yes"), "0 lost events")
	r.requireBlocked("retrying", 1)
	r.expire(r.name+".retry.1", 2)
	r.requireBlocked("lost", 1)
}

func TestBlockedKey_ConsoleReleasesItInAnyDatabase(t *testing.T) {
	t.Parallel()
	for _, database := range []string{"another", "the relay's"} {
		t.Run(database, func(t *testing.T) {
			if database != "another" {
				tier.Full(t)
			}
			t.Parallel()
			r := newRig(t, onPostgres)
			r.ownTable()
			service := r
			if database == "another" {
				service = newRig(t, onSQLite)
				service.ownTable()
			}
			r.insert(3, 1)
			await := r.startConsoleRelay()
			c := service.consumeFrom(r)
			c.awaitParked(3)
			await("GET", "/api/v1/blocked?group="+r.name, `"event_id":"e1","state":"dead","waiting":2`)
			await("GET", "/api/v1/overview", `"code":"dead_letters"`)
			r.expire(r.name+".dead", 1)
			r.expireEvents()
			await("GET", "/blocked?group="+r.name, "Record gone")
			r.set("relay.name", "second")
			require.Equal(t, 1, r.startActionsAPI().act("release-keys?key=k0&group="+r.name, 1).Done)
			r.insert(1, 1)
			service.awaitEffects(idHistory{"k0": {"e2", "e3", "e4"}})
		})
	}
}

func TestBlockedKey_ConsoleWithoutTheInboxGivesUpNothingThatKafkaHas(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	r, service := newRig(t, onSQLite), newRig(t, onSQLite)
	r.ownTable()
	service.ownTable()
	want := r.insert(2, 1)
	r.drainLog()
	c := service.consumeFrom(r)
	c.awaitParked(2)
	r.expire(r.name+".dead", 1)
	c.fixed.Store(true)

	g := &blocked.Group{Name: r.name, Cluster: cluster.New(config.Properties{"bootstrap.servers": config.NewSecret(r.brokers)}, nil, nil)}
	keys, err := g.List(t.Context(), "k0")
	require.NoError(t, err)
	done, _ := g.Release(t.Context(), keys, "ann") // It fails only if the consumer has parked e2 again by then.
	require.Equal(t, []int{1, 0}, []int{done.Replayed, done.GivenUp})
	c.awaitDeadLetters(3)
	service.ok("inbox", "release", "--group", r.name, "--key", "k0", "--reason", "fixed", "--yes")
	service.awaitEffects(want)
}

func TestBlockedKey_CountsWhileItIsHeld(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	want := r.insert(4, 2)
	r.drainLog()
	c := r.consumeWith(r, consumer.Hold)
	r.await("a held key", func() bool { return c.blocked.Load() == 1 })
	c.fixed.Store(true)
	r.awaitEffects(want)
	r.await("no held key", func() bool { return c.blocked.Load() == 0 })
}

func TestBlockedKey_IsNotLostInADeadLetterTopicWithAnotherName(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	want := r.insert(3, 1)
	await := r.startConsoleRelay()
	c := r.consumeInto(r, r.name+"-dlq", consumer.Park)
	c.awaitParked(3)
	await("GET", "/api/v1/blocked?group="+r.name, `"event_id":"e1","state":"dead","waiting":2`)
	await("GET", "/api/v1/overview", `"dead_letters":3`)
	r.requireBlocked("dead", 2)
	require.Contains(t, r.ok("deadletters", "list", "--group", r.name), "no such account")

	release := []string{"inbox", "release", "--group", r.name, "--key", "k0", "--reason", "handler fixed", "--yes"}
	_, said, code := r.run(append(release, "--topic", r.name)...)
	require.Equal(t, 2, code)
	require.Contains(t, said, r.name+"-dlq")
	c.fixed.Store(true)
	require.Contains(t, r.ok(release...), "3 records replayed, 0 lost events")
	r.awaitEffects(want)
}
