package consumertest

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/tests/testtopic"
)

// TestTopicRetention asks a real cluster, whose defaults count too.
func TestTopicRetention(t *testing.T) {
	t.Parallel()
	seed := os.Getenv("POSTRIDER_TEST_KAFKA")
	switch {
	case seed != "":
	case os.Getenv("CI") == "true":
		t.Fatal("set POSTRIDER_TEST_KAFKA (dev/servers up)")
	default:
		t.Skip("set POSTRIDER_TEST_KAFKA (dev/servers up)")
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(seed, ",")...), kgo.DisableClientMetrics(), kgo.MetadataMinAge(100*time.Millisecond))
	require.NoError(t, err)
	t.Cleanup(client.Close)
	admin := kadm.NewClient(client)
	prefix := "retention-" + outbox.NewID() + "-"
	topic := func(name string, settings ...string) string {
		t.Helper()
		configs := map[string]*string{}
		for i := 0; i < len(settings); i += 2 {
			configs[settings[i]] = &settings[i+1]
		}
		testtopic.Create(t, admin, prefix+name, 1, configs)
		t.Cleanup(func() { _, _ = admin.DeleteTopics(context.Background(), prefix+name) })
		return prefix + name
	}
	retention := func(topics ...string) time.Duration {
		t.Helper()
		var kept time.Duration
		require.Eventually(t, func() bool { // a topic is known to all brokers a moment after its birth
			kept, err = consumer.TopicRetention(t.Context(), client, topics...)
			return err == nil
		}, 10*time.Second, 50*time.Millisecond, "%v", err)
		return kept
	}
	hour := topic("hour", "retention.ms", "3600000", "segment.ms", "600000")
	day := topic("day", "retention.ms", "86400000", "segment.ms", "600000")
	require.Equal(t, 70*time.Minute, retention(hour))
	require.Equal(t, 24*time.Hour+10*time.Minute, retention(hour, day), "the longest counts")
	require.NotZero(t, retention(topic("defaults")), "the cluster's own")
	forEver := topic("ever", "retention.ms", "-1")
	require.Negative(t, retention(forEver, day))
	require.Negative(t, retention(day, forEver))
	require.Negative(t, retention(topic("state", "cleanup.policy", "compact")))
	require.Negative(t, retention(topic("huge", "retention.ms", "9223372036854775807")))

	_, err = consumer.TopicRetention(t.Context(), client, hour, prefix+"missing")
	require.ErrorIs(t, err, kerr.UnknownTopicOrPartition)
	require.ErrorContains(t, err, prefix+"missing")
	_, err = consumer.TopicRetention(t.Context(), client)
	require.Error(t, err)
	// What Prune makes of it.
	require.ErrorContains(t, inbox.CheckRetention(48*time.Hour, retention(day), 36*time.Hour), "keep rows for 60h10m0s")
}

// TestConsumer_RecordsFromBeforeTheHorizon: an event whose note may have been pruned goes to the dead letters,
// where a person decides, and takes nothing with it, whether events share a transaction or not.
func TestConsumer_RecordsFromBeforeTheHorizon(t *testing.T) {
	t.Parallel()
	for _, batch := range []int{1, 10} {
		w := small(t, 1)
		_, err := w.db.Exec("INSERT INTO inbox_horizon (consumer_group, horizon) VALUES ('g', strftime('%Y-%m-%dT%H:%M:%fZ', 'now', '-7 days'))")
		require.NoError(t, err)
		old := w.event(0, "old", "k-1", "1")
		old.Timestamp = time.Now().Add(-8 * 24 * time.Hour)
		late := w.event(0, "late", "k-2", "2")
		late.Timestamp = time.Now().Add(-6 * 24 * time.Hour)
		w.produce(old, late, w.event(0, "new", "k-3", "3"))
		r := w.start(func(o *consumer.Options) { o.Batch = batch })
		w.await("the offsets", func() bool { return w.committed(w.topic, 0) == 3 })
		require.NoError(t, r.end())
		require.ElementsMatch(t, []string{"2", "3"}, w.effects(""), "batch %d", batch)
		letters := w.read(w.group + ".dead")
		require.Len(t, letters, 1)
		require.Equal(t, "permanent", header(letters[0], "postrider_dead_class"))
		require.Contains(t, header(letters[0], "postrider_dead_reason"), "event is older than the inbox's horizon")
	}
}
