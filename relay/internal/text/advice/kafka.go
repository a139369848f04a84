package advice

import "regexp"

// ClientProperties stands for the file from which Kafka's tools read their TLS and SASL settings.
const ClientProperties = "CLIENT_PROPERTIES_FILE"

// kafkaTool matches the start of a command of Kafka's.
var kafkaTool = regexp.MustCompile(`^(kafka-[a-z-]+\.sh --bootstrap-server ` + word + `)(?: --command-config (` + word + `))?`)

// completeKafka gives one of Kafka's tools its --command-config.
func (in Invocation) completeKafka(command string) string {
	m := kafkaTool.FindStringSubmatch(command)
	if in.CommandConfig == "" || m == nil || m[2] != "" && m[2] != ClientProperties {
		return command
	}
	return m[1] + " --command-config " + in.CommandConfig + command[len(m[0]):]
}
