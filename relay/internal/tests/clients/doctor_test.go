package clients

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// doctorWarns connects a client to an empty topic before any relay has run, and reports whether doctor warns of it.
func (c topics) doctorWarns(t *testing.T, command []string, client string) bool {
	topic, group := kafkatest.NewTopic(t, c.brokers, 1, nil), kafkatest.GroupName()
	command = append(command, client, c.brokers, topic, group, "default")
	consumer := exec.CommandContext(t.Context(), command[0], command[1:]...)
	require.NoError(t, consumer.Start())
	t.Cleanup(func() { _ = consumer.Wait() })
	admin := kafkatest.Admin(t, c.brokers)
	require.Eventually(t, func() bool {
		groups, _ := admin.DescribeGroups(t.Context(), group)
		return groups[group].State == "Stable" && len(groups.AssignedPartitions()) > 0
	}, kafkatest.HangLimit, 100*time.Millisecond)

	file := filepath.Join(t.TempDir(), "outbox.db")
	openWithSchema(t, outbox.SQLite, "sqlite", file)
	out, err := output(t, kafkatest.HangLimit, c.binary, "doctor", "--database-url", "sqlite:"+file, "--bootstrap-servers", c.brokers,
		"--set", "outbox.name="+group, "--set", "topic="+topic, "--set", "http.listen=off")
	require.NoError(t, err)
	return strings.Contains(out, "warning: kafka.consumer-client")
}
