// Package kafkatool spells the commands of Kafka's own tools for the cluster that a client uses.
package kafkatool

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/postrider/postrider/internal/base/shellquote"
)

// CreateTopic returns the command that creates a topic.
func CreateTopic(client *kgo.Client, topic string) string {
	return command(client, "kafka-topics.sh", "--create", "--topic", topic)
}

// AlterTopic returns the command that sets a topic's configs, which commas separate.
func AlterTopic(client *kgo.Client, topic, configs string) string {
	return command(client, "kafka-configs.sh", "--alter", "--topic", topic, "--add-config", configs)
}

// ResetOffsets returns the command that moves a group's offsets. The flags say which, and where to.
func ResetOffsets(client *kgo.Client, group string, flags ...string) string {
	return command(client, "kafka-consumer-groups.sh", slices.Concat([]string{"--group", group, "--reset-offsets"}, flags, []string{"--execute"})...)
}

// command asks for a file on a secured connection, because the tools read their TLS and SASL settings from one.
func command(client *kgo.Client, tool string, flags ...string) string {
	seeds, _ := client.OptValue(kgo.SeedBrokers).([]string)
	args := []string{"--bootstrap-server", strings.Join(seeds, ",")}
	usesTLS, _ := client.OptValue(kgo.DialTLS).(bool)
	if mechanisms, _ := client.OptValue(kgo.SASL).([]sasl.Mechanism); usesTLS || len(mechanisms) > 0 {
		args = append(args, "--command-config", "CLIENT_PROPERTIES_FILE")
	}
	return tool + " " + shellquote.Join(append(args, flags...))
}
