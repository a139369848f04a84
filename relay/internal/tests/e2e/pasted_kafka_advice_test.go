package e2e

import (
	"context"
	"database/sql"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// kafkaTools are the classes that Kafka's scripts start. dev/servers installs the jars without the scripts.
var kafkaTools = map[string]string{
	"kafka-acls.sh":         "org.apache.kafka.tools.AclCommand",
	"kafka-configs.sh":      "kafka.admin.ConfigCommand",
	"kafka-topics.sh":       "org.apache.kafka.tools.TopicCommand",
	"kafka-transactions.sh": "org.apache.kafka.tools.TransactionsCommand",
}

// installKafkaTools writes the scripts to the working directory, or skips the test.
func (r *rig) installKafkaTools() {
	jars := kafkatest.Jars(r.t)
	for name, class := range kafkaTools {
		text := "#!/bin/sh\nexec java -Xmx128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp '" + jars + "/*' " + class + ` "$@"`
		require.NoError(r.t, os.WriteFile(filepath.Join(r.dir, name), []byte(text), 0o600))
	}
}

// pasteKafkaCommand runs the first command of a tool in printed in a shell, and returns its output.
func (r *rig) pasteKafkaCommand(printed, tool string) string {
	r.t.Helper()
	command := regexp.MustCompile(regexp.QuoteMeta(tool) + `( ('[^']*'|,?[^\s,;)"])+)+`).FindString(printed)
	require.NotEmpty(r.t, command, printed)
	shell := exec.CommandContext(r.t.Context(), "sh", "-c", "exec sh "+command)
	shell.Dir = r.dir
	out, err := shell.CombinedOutput()
	require.NoError(r.t, err, "%s\n%s", command, out)
	return string(out)
}

// The cases run in turn, because each starts a JVM.
func TestPastedAdvice_RunsInKafkasOwnTools(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	run := func(name string, f func(t *testing.T, r *rig)) {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, onSQLite)
			r.installKafkaTools()
			t.Cleanup(func() { _, _ = r.admin.DeleteTopics(context.Background(), r.name+"_new", r.name+".dead") })
			r.ownTable()
			f(t, r)
		})
	}
	run("missing topic", func(_ *testing.T, r *rig) {
		r.set("topic", r.name+"_new")
		r.insert(1, 1)
		r.pasteKafkaCommand(r.start("run").awaitLog(`kafka-topics.sh.*\n`)[0], "kafka-topics.sh")
		r.awaitCount("status = 'SENT'", 1)
	})
	run("size limit", func(_ *testing.T, r *rig) {
		r.limitRecords("20000")
		r.insertOversized("k")
		r.drainLog()
		r.pasteKafkaCommand(r.ok("events", "show", "e1"), "kafka-configs.sh")
		r.await("the broker to apply the limit", func() bool {
			r.ok("events", "retry", "e1")
			r.drainLog()
			return r.count("status = 'SENT'") == 1
		})
	})
	run("missing dead-letter topic", func(_ *testing.T, r *rig) {
		_, printed, _ := r.run("deadletters", "list", "--group", r.name)
		r.pasteKafkaCommand(printed, "kafka-topics.sh")
		r.await("the topic", func() bool {
			_, _, code := r.run("deadletters", "list", "--group", r.name)
			return code == 0
		})
	})
	run("consumer", func(t *testing.T, r *rig) {
		c := consumer.New(consumer.Options{Group: r.name, Topics: []string{r.name + "_new"}, DB: r.db, Dialect: dialectOfRig(r),
			Kafka: []kgo.Opt{kgo.SeedBrokers(strings.Split(r.brokers, ",")...)}, Logger: slog.New(slog.DiscardHandler),
			Handler: func(context.Context, *sql.Tx, consumer.Event) error { return nil }})
		var running sync.WaitGroup
		running.Go(func() { _ = c.Run(t.Context()) })
		t.Cleanup(running.Wait)
		var printed string
		r.await("the remedy", func() bool {
			if err := c.Ready(); err != nil {
				printed = err.Error()
			}
			return strings.Contains(printed, "kafka-topics.sh")
		})
		r.pasteKafkaCommand(printed, "kafka-topics.sh")
		r.await("the consumer to be ready", func() bool { return c.Ready() == nil })
	})
	run("open transaction", func(t *testing.T, r *rig) {
		r.openTransaction(r.name)
		printed, _, _ := r.run("doctor", "--max-age", "1s")
		listed := r.pasteKafkaCommand(printed, "kafka-transactions.sh")
		require.Contains(t, listed, "ProducerId")
		require.NotContains(t, listed, r.name, "a live transaction is not hanging")
	})
	// The shared broker has neither SASL nor ACLs.
	run("ACL", func(t *testing.T, r *rig) {
		const properties = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n" +
			`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="app" password="hunter2";`
		k := kafkatest.Cluster(t, kfake.EnableSASL(), kfake.EnableACLs(), kfake.SeedTopics(1, r.name),
			kfake.User("PLAIN", "app", "hunter2",
				kfake.ACL{Resource: kmsg.ACLResourceTypeCluster, Name: "kafka-cluster", Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperationAll, Allow: true}))
		require.NoError(t, os.WriteFile(filepath.Join(r.dir, "my client.properties"), []byte(properties), 0o600))
		r.set("kafka_properties_file", "my client.properties")
		r.set("kafka.bootstrap.servers", k.ListenAddrs()[0])
		r.set("relay.claim", "single")
		r.set("relay.delivery", "at-least-once")
		r.insert(1, 1)
		r.pasteKafkaCommand(r.start("run").awaitLog(`kafka-acls.sh[^;"]*--operation Write --operation Describe --topic.*\n`)[0], "kafka-acls.sh")
		r.awaitCount("status = 'SENT'", 1)
	})
}
