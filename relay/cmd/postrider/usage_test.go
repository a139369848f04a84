package main

import (
	"bytes"
	"crypto/sha256"
	"database/sql"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
)

func leafCommands(cmd *cobra.Command) (leaves []*cobra.Command) {
	if !cmd.HasSubCommands() {
		return []*cobra.Command{cmd}
	}
	for _, sub := range cmd.Commands() {
		leaves = append(leaves, leafCommands(sub)...)
	}
	return leaves
}

// validArguments are what commands need to get past their own checks.
var validArguments = map[string]string{
	"archive restore": ".", "catalog check": ". --against .", "completion": "bash", "config init": "new.yaml --from-table outbox_events",
	"deadletters discard": "--group g e1", "deadletters list": "--group g", "deadletters replay": "--group g e1",
	"deadletters show": "--group g e1", "events discard": "--status DEAD --reason r", "events replay": "--status SENT",
	"events retry": "--status DEAD", "events show": "e1", "inbox blocked": "--group g", "inbox resume": "--group g", "inbox prune": "--group g --older-than 30d --topics t",
	"inbox backfill": "--inbox g=sqlite:g.db", "inbox skip": "--group g e1", "inbox rename": "--group g --to h", "inbox drop": "--group g",
	"inbox release": "--group g --key k --reason r", "keys add": "keys.json", "keys create": "new.json", "keys list": "keys.json",
	"keys promote": "keys.json 1", "prune": "--set retention.dead=1h", "run": "--dry-run",
	"schema apply": "--database-url sqlite:new.db", "trace": "e1", "topics adopt": "t",
}

// usageErrors returns arguments that each make a command line invalid.
func usageErrors(cmd *cobra.Command) []string {
	mistakes := []string{"--no-such-flag", "--timeout=-1s"}
	if cmd.Name() != "completion" {
		mistakes = append(mistakes, "-o xml")
	}
	if cmd.Args != nil {
		mistakes = append(mistakes, "extra")
	}
	invalid := map[string]string{"limit": "-1", "batch": "-1", "since": "?", "until": "?", "status": "?", "only": "?", "payload": "?",
		"to-topic": "?", "older-than": "1s", "replay": "-1h", "rate": "?", "wait": "-1s", "class": "?",
		"all-outboxes": "true --outbox a", "snapshot": "true --no-snapshot"}
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if value, ok := invalid[f.Name]; ok {
			mistakes = append(mistakes, "--"+f.Name+"="+value)
		}
	})
	return mistakes
}

func hashFiles(t *testing.T) map[string][sha256.Size]byte {
	entries, err := os.ReadDir(".")
	require.NoError(t, err)
	sums := map[string][sha256.Size]byte{}
	for _, entry := range entries {
		content, err := os.ReadFile(entry.Name())
		require.NoError(t, err)
		sums[entry.Name()] = sha256.Sum256(content)
	}
	return sums
}

func TestUsageError_ChangesNothingInAnyCommand(t *testing.T) {
	t.Chdir(t.TempDir())
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	require.NoError(t, err)
	defer cluster.Close()
	t.Setenv("POSTRIDER_DATABASE_URL", "sqlite:app.db")
	t.Setenv("POSTRIDER_KAFKA_BOOTSTRAP_SERVERS", cluster.ListenAddrs()[0])
	exits := func(code int, words ...string) string {
		var out bytes.Buffer
		got := run(t.Context(), strings.Fields(strings.Join(words, " ")), strings.NewReader(""), &out, &out)
		assert.Equal(t, code, got, "%s: %s", words, &out)
		return out.String()
	}
	exits(exitDone, "schema apply")
	exits(exitDone, "keys create keys.json")
	db, err := sql.Open("sqlite", "app.db")
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), `INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, status, created_at)
		VALUES ('e1', 'A', '1', 'T', 'DEAD', '2020-01-01T00:00:00.000Z')`)
	require.NoError(t, err)
	require.NoError(t, db.Close())

	for _, cmd := range slices.DeleteFunc(leafCommands(newRoot(&cli{})), func(c *cobra.Command) bool { return c.Name() == "help" }) {
		line := commandName(cmd) + " " + validArguments[commandName(cmd)]
		if cmd.Flag("yes") != nil {
			line += " --yes"
		}
		for _, mistake := range usageErrors(cmd) {
			before := hashFiles(t)
			if said := exits(exitUsage, line, mistake); mistake == "-o xml" {
				assert.Contains(t, said, "unsupported output format", line)
			}
			assert.True(t, maps.Equal(before, hashFiles(t)), "%s %s changed a file", line, mistake)
		}
	}
	require.Contains(t, exits(exitDone, "config init plain.yaml -o yaml"), "-o has no effect")
}
