package e2e

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// inDatabase returns a rig with the same settings on a new, empty database.
func (r *rig) inDatabase(name string) *rig {
	if r.server == onSQLite {
		return r.at("sqlite:" + filepath.Join(r.dir, name))
	}
	return r.transferDatabase(name, false)
}

// copyDatabase returns a rig with the same settings on a copy of r's database.
func (r *rig) copyDatabase(name string) *rig {
	if r.server == onSQLite {
		r.exec("VACUUM INTO '" + filepath.Join(r.dir, name) + "'")
		return r.inDatabase(name)
	}
	return r.transferDatabase(name, false)
}

func eachClaimWithoutLanes(t *testing.T, f func(t *testing.T, r *rig)) {
	t.Parallel()
	for claim, servers := range map[string][]string{"single": {onPostgres}, "rows": {onSQLite}} {
		t.Run(claim, func(t *testing.T) {
			eachDatabase(t, servers, func(t *testing.T, r *rig) {
				r.set("relay.claim", claim)
				r = r.inDatabase(r.name + "_a")
				r.ok("schema", "apply")
				f(t, r)
			})
		})
	}
}

func TestCopyWithoutLanes_PublishesNothingUntilItIsConfirmed(t *testing.T) {
	eachClaimWithoutLanes(t, func(t *testing.T, r *rig) {
		r.insert(2, 1)
		r.drainLog()
		r.insert(2, 1)
		staging := r.copyDatabase(r.name + "_staging")
		published := r.published()
		require.Contains(t, staging.refusal(5, "run", "--until-drained"), "unique outbox.name")
		require.Equal(t, published, r.published())

		r.drainLog()
		require.Equal(t, "lanes reset", staging.drainAfterMove())
		require.Equal(t, r.stored(), r.published(), "what the original has published is not repeated")
	})
}

func TestCopyWithoutLanes_IsRecognizedWithASmallRequestSize(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.set("kafka.max.request.size", "100000")
	r.set("relay.claim", "single")
	r.ownTable()
	r.insert(2, 1)
	r.drainLog()
	require.Contains(t, r.copyDatabase("staging").refusal(5, "run", "--until-drained"), "unique outbox.name")
}

func TestCopyWithoutLanes_UnrelatedTablesMayShareTheName(t *testing.T) {
	eachClaimWithoutLanes(t, func(t *testing.T, r *rig) {
		other := r.inDatabase(r.name + "_b")
		other.ok("schema", "apply")
		for i, outbox := range []*rig{r, other, r, other} {
			// Both tables get the same event ids in the same rows.
			outbox.exec(fmt.Sprintf("INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload) VALUES ('%d', 'order', '1', 'placed', '%d')", i/2, i))
			outbox.drainLog()
			require.Len(t, r.records(), i+1)
		}
		other.set("relay.claim", "lanes")
		other.drainLog()
		r.drainLog()
	})
}

func TestCopyWithoutLanes_PromotedBackupIsRefusedUntilItIsConfirmed(t *testing.T) {
	t.Parallel()
	for _, server := range replicatedServers {
		t.Run(server, func(t *testing.T) {
			tier.Full(t)
			t.Parallel()
			r := newPair(t, server)
			r.useHosts(r.a.Host)
			r.set("relay.claim", "single")
			r.ownTable()
			production := r.startRelaying("poll")
			r.await("the binding", func() bool {
				return slices.ContainsFunc(r.recordsIn(r.name+".postrider"), func(record *kgo.Record) bool {
					return strings.Contains(string(record.Headers[0].Value), `"sample"`)
				})
			})
			r.replicateAsynchronously()
			r.servers("promote", "b")
			replica := r.at(r.b.String())
			want := replica.insert(4, 2)
			require.Contains(t, replica.refusal(5, "run", "--until-drained"), "unique outbox.name")

			r.servers("down", "a")
			require.Zero(t, production.stop())
			require.Equal(t, "lanes reset", replica.drainAfterMove(), "an outage does not make a copy the successor")
			require.Subset(t, r.published()["k1"], want["k1"])
		})
	}
}

func TestCopyWithoutLanes_RelayNeedsNoACLOfTheControlTopic(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	cluster, err := kfake.NewCluster(kfake.SeedTopics(1, r.name), kfake.EnableSASL(), kfake.EnableACLs(),
		kfake.Superuser("PLAIN", "admin", "admin"), kfake.User("PLAIN", "app", "app"))
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	r.brokers = cluster.ListenAddrs()[0]
	admin := kadm.NewClient(r.kafkaClient(kgo.SASL(plain.Auth{User: "admin", Pass: "admin"}.AsMechanism())))
	defer admin.Close()
	_, err = admin.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:app").AllowHosts("*").
		ResourcePatternType(kadm.ACLPatternLiteral).Topics(r.name).Operations(kadm.OpWrite, kadm.OpDescribe))
	require.NoError(t, err)
	r.set("kafka.bootstrap.servers", r.brokers)
	r.set("kafka.security.protocol", "SASL_PLAINTEXT")
	r.set("kafka.sasl.mechanism", "PLAIN")
	r.set("kafka.sasl.jaas.config", `org.apache.kafka.common.security.plain.PlainLoginModule required username="app" password="app";`)
	r.set("relay.claim", "single")
	r.ownTable()
	r.insert(3, 1)
	require.Contains(t, r.drainLog(), "a copy of this table will not be recognized")
	require.Equal(t, 3, r.count("status = 'SENT'"))
}

func TestCopyWithoutLanes_NameIsBoundAfterATransientKafkaError(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, r.name))
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	cluster.ControlKey(int16(kmsg.ListOffsets), func(request kmsg.Request) (kmsg.Response, error, bool) {
		return request.ResponseKind(), nil, true // The first response lacks the partition.
	})
	r.set("kafka.bootstrap.servers", cluster.ListenAddrs()[0])
	r.set("relay.claim", "single")
	r.ownTable()
	r.insert(2, 1)
	require.NotContains(t, r.drainLog(), "will not be recognized")
	require.Contains(t, r.copyDatabase("staging").refusal(5, "run", "--until-drained"), "unique outbox.name")
}

// The relay describes the row as it has published it, and the copy's relay as it reads it. The two must agree.
func TestCopyWithoutLanes_IsRecognizedByARowThatTheOriginalHasPublishedSince(t *testing.T) {
	t.Parallel()
	for name, create := range map[string]func(*rig){
		"article":   (*rig).articleTable,
		"companion": func(r *rig) { r.createMapped(redirectTables["companion"]) },
		"deleting":  func(r *rig) { r.set("relay.after_send", "delete"); r.ownTable() },
	} {
		t.Run(name, func(t *testing.T) {
			eachDatabase(t, []string{onMySQL}, func(t *testing.T, r *rig) {
				if name == "article" && r.server == onSQLite {
					t.Skip("the article has no SQLite table")
				}
				r.set("relay.claim", "single")
				create(r)
				r.insert(2, 1)
				staging := r.copyDatabase(r.name + "_staging")
				r.drainLog()
				require.Contains(t, staging.refusal(5, "run", "--until-drained"), "unique outbox.name")
			})
		})
	}
}
