package services

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/testport"
)

// The replicas log in with only the documented ACLs. Their group's coordinator dies, and then one of them.
func securedCluster(w *world) {
	cluster := kafkatest.StartSecured(w.t, 3, "default.replication.factor=3", "min.insync.replicas=2", "num.partitions=2")
	w.useBroker(cluster.Brokers[0].Open)
	w.setUp()
	login := w.admitConsumer(cluster)
	victim := w.start(next, login)
	w.start(next, login)
	first := w.doom()
	w.load(40)
	w.settle(first.id + " permanent")
	w.throughout(kafkatest.SASLSession, w.requireLedger) // Every connection must now log in again.

	coordinator := w.admin.FindGroupCoordinators(w.t.Context(), w.name)[w.name]
	require.NoError(w.t, coordinator.Err)
	w.underLoad(cluster.Brokers[coordinator.NodeID-1].Kill)
	w.useBroker(cluster.Brokers[coordinator.NodeID%3].Open)
	second := w.doom()
	w.load(40)
	w.awaitBooked(len(w.expected))
	dead := []string{first.id + " permanent", second.id + " permanent"}
	w.settle(dead...)

	w.underLoad(func() { victim.end(syscall.SIGKILL) })
	w.heal()
	w.settle(dead...)
	w.postrider("deadletters", "replay", "--group", w.name, first.id, "--yes")
	w.expect(first)
	w.settle(dead...)
}

// admitConsumer creates a user with the ACLs of docs/reference/kafka.md, and returns the variable with its settings.
func (w *world) admitConsumer(cluster kafkatest.SecuredCluster) string {
	ctx, password := w.t.Context(), secret+"password"
	altered, err := w.admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: w.name, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}})
	require.NoError(w.t, err)
	require.NoError(w.t, altered.Error())
	allow := func(operations ...kadm.ACLOperation) *kadm.ACLBuilder {
		return kadm.NewACLs().Allow("User:" + w.name).AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral).Operations(operations...)
	}
	for _, acl := range []*kadm.ACLBuilder{
		allow(kadm.OpRead).Groups(w.name),
		allow(kadm.OpRead, kadm.OpDescribe).Topics(w.name),
		allow(kadm.OpRead, kadm.OpDescribe, kadm.OpCreate).Topics(w.name + ".replay"),
		allow(kadm.OpWrite, kadm.OpDescribe, kadm.OpCreate).Topics(w.name + ".dead"),
	} {
		created, err := w.admin.CreateACLs(ctx, acl)
		require.NoError(w.t, err)
		require.False(w.t, slices.ContainsFunc(created, func(r kadm.CreateACLsResult) bool { return r.Err != nil }), "%v", created)
	}
	var servers []string
	for _, broker := range cluster.Brokers {
		servers = append(servers, broker.SASL)
	}
	variable, settings := "KAFKA_SETTINGS=", any(map[string]string{"bootstrap.servers": strings.Join(servers, ","),
		"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-256", "sasl.username": w.name, "sasl.password": password})
	if isSpring(w.language) { // Only the consumer is configured, and the other clients must follow it.
		variable, settings = "SPRING_APPLICATION_JSON=", map[string]any{"spring.kafka.bootstrap-servers": testport.Reserve(w.t).String(),
			"spring.kafka.consumer": map[string]string{"bootstrap-servers": strings.Join(servers, ","),
				"security.protocol": "SASL_PLAINTEXT", "properties.sasl.mechanism": "SCRAM-SHA-256",
				"properties.sasl.jaas.config": fmt.Sprintf(
					"org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;", w.name, password)}}
	}
	encoded, err := json.Marshal(settings)
	require.NoError(w.t, err)
	return variable + string(encoded)
}
