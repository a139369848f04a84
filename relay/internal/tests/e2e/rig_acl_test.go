package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/postrider/postrider/relay/internal/tests/testport"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// aclBroker is a private Kafka with an authorizer. Clients of its open listener are superusers.
type aclBroker struct {
	open, sasl string
	log        *output // of all its brokers
}

const aclBrokerProperties = `node.id=%[5]d
process.roles=broker,controller
listeners=PLAINTEXT://%[1]s,SASL_PLAINTEXT://%[2]s,CONTROLLER://%[3]s
controller.quorum.voters=%[6]s
controller.listener.names=CONTROLLER
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
log.dirs=data
log.cleaner.dedupe.buffer.size=16777216
auto.create.topics.enable=false
group.initial.rebalance.delay.ms=0
offsets.topic.num.partitions=1
offsets.topic.replication.factor=%[7]d
transaction.state.log.num.partitions=1
transaction.state.log.replication.factor=%[7]d
transaction.state.log.min.isr=1
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
sasl.enabled.mechanisms=SCRAM-SHA-256
listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
connections.max.reauth.ms=%[4]d
`

const aclSession = 8 * time.Second

// aclLogging adds the authorizer's denials to the errors.
const aclLogging = `appender.out.type=Console
appender.out.name=out
rootLogger.level=error
rootLogger.appenderRef.out.ref=out
logger.acl.name=kafka.authorizer.logger
logger.acl.level=info
`

func startACLBroker(t *testing.T) aclBroker { return startACLCluster(t, 1) }

// startACLCluster takes properties that override the usual ones.
func startACLCluster(t *testing.T, size int, properties ...string) aclBroker {
	tier.Full(t)
	r, b := &rig{t: t}, aclBroker{log: &output{}}
	jars := r.kafkaJars()
	t.Cleanup(func() {
		if text := b.log.String(); t.Failed() {
			t.Logf("the brokers' log ends with:\n%s", text[max(0, len(text)-4000):])
		}
	})
	controllers, voters := make([]string, size), make([]string, size)
	for i := range size {
		controllers[i] = testport.Reserve(t).String()
		voters[i] = fmt.Sprint(i+1, "@", controllers[i])
	}
	for i := range size {
		b.open, b.sasl = testport.Reserve(t).String(), testport.Reserve(t).String()
		b.startNode(t, jars, fmt.Sprintf(aclBrokerProperties, b.open, b.sasl, controllers[i], aclSession.Milliseconds(), i+1, strings.Join(voters, ","), size)+
			strings.Join(properties, "\n"))
	}
	r.brokers = b.open
	admin := kadm.NewClient(r.kafkaClient())
	defer admin.Close()
	r.await("the brokers", func() bool {
		brokers, _ := admin.ListBrokers(t.Context())
		return len(brokers) == size
	})
	return b
}

func (b aclBroker) startNode(t *testing.T, jars, properties string) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "server.properties"), []byte(properties), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "log4j2.properties"), []byte(aclLogging), 0o600))
	java := func(args string) *exec.Cmd {
		options := []string{"-Xmx384m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dlog4j2.configurationFile=log4j2.properties", "-cp", jars + "/*"}
		cmd := exec.Command("java", append(options, strings.Fields(args)...)...)
		cmd.Dir, cmd.Stdout, cmd.Stderr = dir, b.log, b.log
		dieWithParent(cmd)
		return cmd
	}
	require.NoError(t, java("kafka.tools.StorageTool format -t cG9zdHJpZGVyLWFjbHMtMQ -c server.properties").Run())
	broker := java("kafka.Kafka server.properties")
	require.NoError(t, broker.Start())
	t.Cleanup(func() {
		broker.Process.Kill()
		broker.Wait()
	})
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
