package e2e

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// aclBroker is a private Kafka with an authorizer. Clients of its open listener are superusers.
type aclBroker struct {
	open, sasl string
	log        *kafkatest.Log // of all its brokers
}

func startACLBroker(t *testing.T) aclBroker { return startACLCluster(t, 1) }

// startACLCluster takes properties that override the usual ones.
func startACLCluster(t *testing.T, size int, properties ...string) aclBroker {
	tier.Full(t)
	cluster := kafkatest.StartSecured(t, size, properties...)
	last := cluster.Brokers[size-1]
	return aclBroker{last.Open, last.SASL, cluster.Log}
}

// run runs f in parallel with a rig on this broker, whose commands log in as a user with the required ACLs.
func (b aclBroker) run(t *testing.T, name string, f func(t *testing.T, r *rig, user kafkaUser)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		r := new(*newRig(t, onPostgres)) // The original cleans up on the shared broker.
		r.ownTable()
		r.brokers = b.open
		r.connectKafka()
		r.set("kafka.bootstrap.servers", b.sasl)
		r.set("kafka.security.protocol", "SASL_PLAINTEXT")
		r.set("kafka.sasl.mechanism", "SCRAM-SHA-256")
		f(t, r, r.newKafkaUser("first"))
	})
}

type kafkaUser struct {
	r    *rig
	name string
}

// newKafkaUser is used by the commands started afterwards.
func (r *rig) newKafkaUser(suffix string) kafkaUser {
	u := kafkaUser{r, r.name + "_" + suffix}
	for _, what := range []string{"password", "every ACL"} { // Brokers apply the changes in order, and the ACLs are awaited.
		u.allow(what, true)
	}
	r.set("kafka.sasl.jaas.config", fmt.Sprintf(`org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password="true";`, u.name))
	return u
}

// allow grants or withdraws one kind of access.
func (u kafkaUser) allow(what string, allowed bool) {
	r, ctx, control := u.r, context.Background(), u.r.name+".postrider"
	acl := kadm.NewACLs().Allow("User:" + u.name).AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral)
	switch what {
	case "password":
		altered, err := r.admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: u.name, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: fmt.Sprint(allowed)}})
		require.NoError(r.t, err)
		require.NoError(r.t, altered.Error())
		return
	case "every ACL":
		for _, what := range []string{"group", "control topic", "transactional ids", "event topic"} {
			u.allow(what, allowed)
		}
		return
	case "group":
		acl.Groups(control).Operations(kadm.OpRead)
	case "control topic":
		acl.Topics(control).Operations(kadm.OpRead, kadm.OpWrite, kadm.OpCreate, kadm.OpDescribeConfigs)
	case "transactional ids":
		acl.TransactionalIDs(control).ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpWrite, kadm.OpDescribe)
	case "event topic":
		acl.Topics(r.name).Operations(kadm.OpWrite, kadm.OpDescribe, kadm.OpDescribeConfigs)
	case "writing events":
		acl.Topics(r.name).Operations(kadm.OpWrite)
	case "reading events":
		acl.Topics(r.name).Operations(kadm.OpRead)
	}
	u.set(acl, allowed)
}

// set returns once the broker has applied the change.
func (u kafkaUser) set(acl *kadm.ACLBuilder, allowed bool) {
	r, ctx := u.r, context.Background()
	var err error
	if allowed {
		_, err = r.admin.CreateACLs(ctx, acl)
	} else {
		_, err = r.admin.DeleteACLs(ctx, acl)
	}
	require.NoError(r.t, err)
	r.await("the broker to apply the ACLs", func() bool {
		results, err := r.admin.DescribeACLs(ctx, acl)
		require.NoError(r.t, err)
		for _, result := range results {
			if len(result.Described) > 0 != allowed {
				return false
			}
		}
		return true
	})
}
