package ops

import (
	"regexp"
	"strings"
)

// oneOutboxCommand matches the rest of a line from a command that an outboxes list refuses without --outbox.
var oneOutboxCommand = regexp.MustCompile(`\bpostrider (events|trace|verify|compare|prune|partitions|archive|source|lanes|mode)\b[^;,\n]*`)

// SelectOutbox adds --outbox to the commands that a message suggests, so that they work as printed. An empty name adds
// nothing.
func SelectOutbox(name, message string) string {
	if name == "" {
		return message
	}
	return oneOutboxCommand.ReplaceAllStringFunc(message, func(command string) string {
		if strings.Contains(command, "--outbox") || strings.Contains(command, "--all-outboxes") {
			return command
		}
		return strings.Replace(command, "postrider", "postrider --outbox "+name, 1)
	})
}
