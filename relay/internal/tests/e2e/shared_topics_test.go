package e2e

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// besides returns another outbox, whose events go to the rig's topic.
func (r *rig) besides() *rig {
	other := newRig(r.t, r.server)
	other.ownTable()
	other.set("topic", r.name)
	return other
}

func publishingRig(t *testing.T) *rig {
	r := newRig(t, onSQLite)
	r.ownTable()
	r.insert(3, 3)
	r.drainLog()
	return r
}

func TestSharedTopic_NewOutboxWaitsUntilItsConfigurationSaysSo(t *testing.T) {
	t.Parallel()
	for _, claim := range []string{"lanes", "single", "after lanes reset"} {
		t.Run(claim, func(t *testing.T) {
			if claim != "lanes" {
				tier.Wide(t)
			}
			t.Parallel()
			production := publishingRig(t)
			staging := production.besides()
			if claim == "single" {
				staging.useClaim(claim)
			} else if claim != "lanes" {
				staging.ok("lanes", "reset", "--yes")
			}
			require.Contains(t, staging.finds("kafka.shared-topic"), "outbox.shares_topics")
			staging.insertPaid("test", "k", "{}")
			staging.exec("INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, topic) VALUES ('own', 'Order', 'other', 'T', '" + staging.name + "')")
			for range 2 { // At its second start, it has published to its own topic.
				relay := staging.start("run")
				relay.awaitLog(fmt.Sprintf(`outbox \\"%s\\" publishes to it.*outbox.shares_topics`, production.name))
				staging.awaitCount("status = 'SENT'", 1)
				require.Zero(t, relay.stop())
			}
			require.Equal(t, 1, staging.count("status = 'NEW' AND retry_count = 0"))
			require.Len(t, production.records(), 3)

			staging.ok("run", "--until-drained", "--set", "outbox.shares_topics=true")
			require.Len(t, production.records(), 4)
			production.insert(1, 1)
			production.drainLog()
			require.Len(t, production.records(), 5)
		})
	}
}

func TestSharedTopic_OrdinaryOutboxesAreLeftAlone(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	for name, publishOne := range map[string]func(r *rig){
		"shards in a list": func(r *rig) {
			shard := r.besides()
			shard.insertPaid("shard", "k", "{}")
			shard.listOutboxes(r.entry(), fmt.Sprintf("{outbox.name: %s, database.url: %q}", shard.name, shard.url))
			shard.ok("run", "--until-drained", "--outbox", shard.name)
		},
		"another name for the table": func(r *rig) {
			r.t.Cleanup(func() { _, _ = r.admin.DeleteTopic(context.Background(), r.name+"-new.postrider") })
			r.set("outbox.name", r.name+"-new")
			r.insert(1, 1)
			r.drainLog()
		},
		"an outbox that has published elsewhere": func(r *rig) {
			older := publishingRig(r.t)
			older.set("topic", r.name)
			older.insert(1, 1)
			older.drainLog()
		},
		"a lost control topic": func(r *rig) {
			shard := r.besides()
			shard.insertPaid("shard", "k", "{}")
			shard.ok("run", "--until-drained", "--set", "outbox.shares_topics=true")
			_, err := shard.admin.DeleteTopic(r.t.Context(), shard.name+".postrider")
			require.NoError(r.t, err)
			shard.expireOffsets()
			shard.insertPaid("again", "k", "{}")
			shard.drainLog()
			require.Zero(r.t, shard.count("status <> 'SENT'"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := publishingRig(t)
			publishOne(r)
			require.Greater(t, len(r.records()), 3)
		})
	}
}

func TestSharedTopic_OtherProducersAndMirrorsDoNotCount(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	for _, id := range []string{r.name + "-mirror", r.name + ".dead.postrider"} {
		client := r.kafkaClient(kgo.TransactionalID(id))
		require.NoError(t, client.BeginTransaction())
		require.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: r.name}).FirstErr())
		require.NoError(t, client.EndTransaction(t.Context(), kgo.TryCommit))
	}
	r.insert(1, 1)
	r.drainLog()
	require.Len(t, r.records(), 3)
}
