package main

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/schema"
)

// TestInboxPrune_AsksForTheRetention: an age below what the topics keep is refused and nothing deleted; one
// above deletes what is old.
func TestInboxPrune_AsksForTheRetention(t *testing.T) {
	t.Parallel()
	week, hour := "604800000", "3600000"
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DisableClientMetrics())
	require.NoError(t, err)
	t.Cleanup(client.Close)
	_, err = kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, map[string]*string{"retention.ms": &week, "segment.ms": &hour}, "orders")
	require.NoError(t, err)
	place := "sqlite:" + t.TempDir() + "/inventory.db"
	db, err := store.OpenDatabase(t.Context(), place, store.CreateFile)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	_, err = schema.Apply(t.Context(), db, outbox.SQLite, schema.Inbox)
	require.NoError(t, err)
	for id, age := range map[string]string{"old": "-9 days", "recent": "-8 days"} {
		execute(t, db, "INSERT INTO inbox_events VALUES ('inventory', '"+id+"', strftime('%Y-%m-%dT%H:%M:%fZ', 'now', '"+age+"'))")
	}
	prune := func(flags ...string) (int, string, string) {
		return postrider(t, append([]string{"inbox", "prune", "--group", "inventory", "--topics", "orders", "--database-url", place,
			"--bootstrap-servers", strings.Join(cluster.ListenAddrs(), ","), "--timeout", "30s"}, flags...)...)
	}
	code, _, errOut := prune("--older-than", "204h", "--replay", "48h")
	require.Equal(t, exitUsage, code, errOut)
	require.Contains(t, errOut, "--older-than: inbox rows that are 204h0m0s old are still needed: topic retention is 169h0m0s and replays add 48h0m0s; keep rows for 217h0m0s (topics: orders)")
	code, _, errOut = prune("--older-than", "204h", "--topics", "odrers")
	require.Equal(t, exitNotFound, code, errOut)
	require.Regexp(t, `^postrider: --topics: .*odrers.*\n  pass the topics that the group reads\n$`, errOut)
	other := "--database-url=sqlite:" + t.TempDir() + "/other.db"
	code, _, errOut = prune("--older-than", "30d", other)
	require.Equal(t, exitNotFound, code, errOut)
	require.Contains(t, errOut, "does not exist")
	postrider(t, "schema", "apply", "--only", "outbox", other)
	code, _, errOut = prune("--older-than", "30d", other)
	require.Equal(t, exitNotFound, code, errOut)
	require.Regexp(t, `^postrider: inbox: check inbox table inbox_events: .*\n  run postrider .*schema apply --only inbox\n$`, errOut)
	code, out, errOut := prune("--older-than", "30d")
	require.Equal(t, exitDone, code, errOut)
	require.Regexp(t, `^deleted +0 +inbox rows of group inventory\nhorizon +20..-`, out)
	code, out, errOut = prune("--older-than", "204h", "--replay", "24h", "-o", "json")
	require.Equal(t, exitDone, code, errOut)
	require.Contains(t, out, `"notes": 1`)
	require.Contains(t, out, `"complete": true`)
	require.Contains(t, out, time.Now().UTC().Add(-204*time.Hour).Format("2006-01-02"))
	var left string
	require.NoError(t, db.QueryRow("SELECT group_concat(event_id) FROM inbox_events").Scan(&left))
	require.Equal(t, "recent", left)
}

// TestUnusable_Rights: a missing right is no missing table.
func TestUnusable_Rights(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"ERROR: permission denied for table inbox_events (SQLSTATE 42501)",
		"Error 1142 (42000): INSERT command denied to user 'app'@'%' for table 'inbox_events'"} {
		err := unusable(errors.New(text))
		require.Equal(t, exitPermission, exitCode(err))
		require.ErrorContains(t, err, "grant this user SELECT, INSERT, UPDATE and DELETE")
	}
}

func TestInbox_RecognizesAMissingGrantInAnyLanguage(t *testing.T) {
	t.Parallel()
	require.ErrorContains(t, unusable(&pgconn.PgError{Code: "42501", Message: "keine Berechtigung"}), "grant this user")
	require.ErrorContains(t, unusable(&pgconn.PgError{Code: "42P01", Message: "existiert nicht"}), "schema apply")
}
