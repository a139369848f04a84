package kafkatest

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testport"
	"github.com/postrider/postrider/relay/internal/tests/testprocess"
)

// SASLSession is how long a login to a SecuredCluster lasts, after which the client must log in again.
const SASLSession = 8 * time.Second

const securedProperties = `node.id=%[5]d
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

// securedLogging adds the authorizer's denials to the errors.
const securedLogging = `appender.out.type=Console
appender.out.name=out
rootLogger.level=error
rootLogger.appenderRef.out.ref=out
logger.acl.name=kafka.authorizer.logger
logger.acl.level=info
`

// SecuredCluster is a real Kafka of the test's own, with SCRAM and an authorizer.
type SecuredCluster struct {
	Brokers []SecuredBroker // Their ids begin with 1.
	Log     *Log            // It has the errors and denials of all brokers.
}

// SecuredBroker has two listeners. Clients of the open one are superusers.
type SecuredBroker struct {
	Open, SASL string
	Kill       func()
}

// StartSecured takes properties that override the usual ones.
func StartSecured(t testing.TB, size int, properties ...string) SecuredCluster {
	c, jars := SecuredCluster{Log: &Log{}}, Jars(t)
	t.Cleanup(func() {
		if text := c.Log.String(); t.Failed() {
			t.Logf("the brokers' log ends with:\n%s", text[max(0, len(text)-4000):])
		}
	})
	controllers, voters := make([]string, size), make([]string, size)
	for i := range size {
		controllers[i] = testport.Reserve(t).String()
		voters[i] = fmt.Sprint(i+1, "@", controllers[i])
	}
	for i := range size {
		b := SecuredBroker{Open: testport.Reserve(t).String(), SASL: testport.Reserve(t).String()}
		usual := fmt.Sprintf(securedProperties, b.Open, b.SASL, controllers[i], SASLSession.Milliseconds(), i+1, strings.Join(voters, ","), size)
		b.Kill = startNode(t, jars, usual+strings.Join(properties, "\n"), c.Log)
		c.Brokers = append(c.Brokers, b)
	}
	admin := Admin(t, c.Brokers[size-1].Open)
	require.Eventually(t, func() bool {
		brokers, _ := admin.ListBrokers(t.Context())
		return len(brokers) == size
	}, 2*time.Minute, 100*time.Millisecond, "the brokers did not start")
	return c
}

func startNode(t testing.TB, jars, properties string, log *Log) (kill func()) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "server.properties"), []byte(properties), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "log4j2.properties"), []byte(securedLogging), 0o600))
	java := func(args string) *exec.Cmd {
		options := []string{"-Xmx384m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dlog4j2.configurationFile=log4j2.properties", "-cp", jars + "/*"}
		// The broker must outlive the test's context, for the cleanups that delete topics.
		cmd := exec.CommandContext(context.Background(), "java", append(options, strings.Fields(args)...)...)
		cmd.Dir, cmd.Stdout, cmd.Stderr = dir, log, log
		return cmd
	}
	require.NoError(t, java("kafka.tools.StorageTool format -t cG9zdHJpZGVyLWFjbHMtMQ -c server.properties").Run())
	kill = testprocess.Start(t, java("kafka.Kafka server.properties")).Kill
	t.Cleanup(kill)
	return kill
}

// Jars returns the directory of the Kafka that dev/servers installs, or skips the test.
// It serves the packages that are beside this one.
func Jars(t testing.TB) string {
	t.Helper()
	versions, err := os.ReadFile("../../../../dev/versions.sh")
	require.NoError(t, err)
	version := regexp.MustCompile(`(?m)^KAFKA_VERSION=(.*)`).FindSubmatch(versions)[1]
	jars := filepath.Join(cmp.Or(os.Getenv("POSTRIDER_DEV_DIR"), "/var/lib/postrider-dev"), "cache", "kafka-"+string(version), "lib")
	if _, err = os.Stat(jars); err == nil {
		_, err = exec.LookPath("java")
	}
	if err != nil && os.Getenv("CI") != "true" {
		t.Skip("needs Java, and the Kafka of dev/servers")
	}
	require.NoError(t, err, "needs Java, and the Kafka of dev/servers")
	return jars
}
