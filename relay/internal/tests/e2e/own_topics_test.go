package e2e

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/relay/internal/tests/testtopic"
)

func (r *rig) assertReplication(want string, suffixes ...string) {
	r.t.Helper()
	for _, suffix := range suffixes {
		assert.Equal(r.t, want, testtopic.Replication(r.t, r.admin, r.name+suffix), suffix)
	}
}

func (r *rig) startCreatingTopics(replicationFactor string) *process {
	r.ownTable()
	r.insert(1, 1) // The console shares its traffic.
	r.saveFile("token", "alice: token-of-the-replication-tests")
	return r.start("run", "--set=http.auth.operator_token_file=token", "--set=relay.retry.dead_letter_topic="+r.name+"-dlq",
		"--set=relay.create_topics={partitions: 1, replication_factor: "+replicationFactor+"}")
}

// createsOwnTopics has a relay, its console, a Go consumer and a replay create their topics.
func (r *rig) createsOwnTopics(want string) {
	p := r.startCreatingTopics("-1")
	c := r.consumeWith(r, consumer.Park, consumer.RetryTopic{Delay: time.Millisecond})
	c.awaitDeadLetters(1)
	c.fixed.Store(true)
	r.replayDeadLetters()
	r.awaitEffects(idHistory{"k0": {"e1"}})
	r.assertReplication(want, ".postrider", ".console.postrider", "-dlq", ".dead", ".retry.1", ".replay")
	c.stop()
	require.Zero(r.t, p.stop())
}

func TestOwnTopics_HaveOneReplicaOnOneBroker(t *testing.T) {
	t.Parallel()
	newRig(t, onSQLite).createsOwnTopics("1/1")
}

func TestOwnTopics_HaveThreeReplicasOnAClusterWithKafkasDefaults(t *testing.T) {
	t.Parallel()
	cluster := startACLCluster(t, 3, "transaction.state.log.min.isr=2")
	onCluster := func(name string, f func(r *rig)) {
		t.Run(name, func(t *testing.T) {
			r := new(*newRig(t, onPostgres)) // The original cleans up on the shared broker.
			r.brokers = cluster.open
			r.set("kafka.bootstrap.servers", r.brokers)
			r.admin = kadm.NewClient(r.kafkaClient())
			t.Cleanup(r.admin.Close)
			_, err := r.admin.CreateTopic(t.Context(), 3, 3, map[string]*string{"min.insync.replicas": new("2")}, r.name)
			require.NoError(t, err)
			r.assertReplication("3/2", "")
			f(r)
		})
	}
	onCluster("by default", func(r *rig) {
		r.createsOwnTopics("3/2")
		r.refusal(0, "doctor")
	})
	onCluster("a configured number wins", func(r *rig) {
		p := r.startCreatingTopics("1")
		r.assertReplication("1/1", ".postrider", ".console.postrider", "-dlq")
		require.Zero(r.t, p.stop())
		r.ok("lanes", "reset", "--yes", "--set=relay.lanes=2")
		r.assertReplication("3/2", ".postrider")
	})
}
