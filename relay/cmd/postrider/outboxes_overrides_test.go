package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestACommandChangesNoOtherDatabaseThanItsFlagNames(t *testing.T) {
	t.Parallel()
	dir, brokers := t.TempDir(), kafkatest.Cluster(t, kfake.NumBrokers(2)).ListenAddrs()
	live, other := "sqlite:"+filepath.Join(dir, "live.db"), " --database-url sqlite:"+filepath.Join(dir, "copy.db")
	list := func(name, more string) string {
		file := filepath.Join(dir, name)
		text := fmt.Sprintf("http.listen: 'off'\nretention: {mode: delete, sent: 7d}\n"+
			"outboxes: [{outbox.name: a, database.url: %q, kafka.bootstrap.servers: %q}%s]\nkafka.bootstrap.servers: %[2]q", live, brokers[0], more)
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		return " -c " + file
	}
	one, mixed := list("one.yaml", ""), list("mixed.yaml", ", {outbox.name: b}")
	own := list("own.yaml", fmt.Sprintf(", {outbox.name: b, database.url: %q}", live+"2"))

	refused := []string{
		"prune --yes" + one + other, "prune --yes --all-outboxes" + mixed + other, "schema apply" + one + other, "schema apply" + own + other,
		"prune --yes --set database.url=" + live + "3" + one, "lanes reset --yes --bootstrap-servers " + brokers[1] + one,
	}
	for _, command := range []string{
		"archive restore " + dir, "prune", "events retry e", "events discard e --reason x", "events replay e", "partitions create", "partitions drop",
		"mode apply", "lanes reset", "source reset --snapshot", "source resume", "source drop", "verify --repair", "schema apply", "run --until-drained",
		"inbox prune --group g --older-than 30d --topics t", "inbox release --group g --key k --reason x", "deadletters replay e --group g", "deadletters discard e --group g --reason x",
	} {
		refused = append(refused, command+" --outbox a"+mixed+other)
	}
	for _, command := range refused {
		code, _, errOut := postrider(t, strings.Fields(command+" --timeout 20s")...)
		require.Contains(t, errOut, "has no effect, because", command)
		require.Equal(t, exitUsage, code, command)
	}
	_, _, missing := postrider(t, strings.Fields("prune --yes --outbox b"+mixed)...)
	require.Contains(t, missing, "database.url: is not set")
	require.NoFileExists(t, filepath.Join(dir, "live.db"))

	// Advice keeps a flag only for the outboxes that use it.
	for _, file := range []string{"live.db", "copy.db"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, file), nil, 0o600))
	}
	_, _, advice := postrider(t, strings.Fields("run --until-drained"+mixed+other)...)
	require.Contains(t, advice, "postrider"+mixed+" --outbox a schema apply")
	require.Contains(t, advice, "postrider"+mixed+other+" --outbox b schema apply")

	for _, command := range []string{
		"schema apply --outbox a" + mixed, "schema apply" + mixed + other, "prune --yes --outbox b" + mixed + other, "events list --outbox a" + mixed + other,
		"prune --yes --database-url " + live + one, "prune --yes" + one, "schema apply --only inbox" + one + other,
	} {
		code, _, errOut := postrider(t, strings.Fields(command)...)
		require.Zero(t, code, "%s: %s", command, errOut)
	}
}
