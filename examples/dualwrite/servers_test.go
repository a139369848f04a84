package main

import (
	"context"
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func server(t *testing.T, variable string) string {
	t.Helper()
	address := os.Getenv(variable)
	if address == "" {
		require.NotEqual(t, "true", os.Getenv("CI"), variable+" is not set")
		t.Skip(variable + " is not set: dev/servers env prints it")
	}
	return address
}

func TestRun_RealServersGiveTheSameResultAndAreLeftClean(t *testing.T) {
	requireFullTier(t)
	const mysqlTables = "SELECT count(*) FROM information_schema.tables WHERE table_name LIKE ?"
	for name, db := range map[string]struct{ variable, countObjects string }{
		"postgres": {"POSTRIDER_TEST_POSTGRES", "SELECT count(*) FROM pg_namespace WHERE nspname LIKE $1"},
		"mysql":    {"POSTRIDER_TEST_MYSQL", mysqlTables},
		"mariadb":  {"POSTRIDER_TEST_MARIADB", mysqlTables},
	} {
		t.Run(name, func(t *testing.T) {
			url, kafka := server(t, db.variable), server(t, "POSTRIDER_TEST_KAFKA")
			results, stderr := runJSON(t, "-database", url, "-kafka", kafka)
			require.Equal(t, damageOfAllFaults, damage(results))
			requireNothingLeft(t, stderr, url, db.countObjects, kafka)

			stderr = interrupt(t, "-database", url, "-kafka", kafka)
			requireNothingLeft(t, stderr, url, db.countObjects, kafka)
		})
	}
}

func requireNothingLeft(t *testing.T, stderr, url, countObjects, kafka string) {
	t.Helper()
	prefix := regexp.MustCompile(`dualwrite_[a-z0-9]+`).FindString(stderr)
	require.NotEmpty(t, prefix)

	db, err := openDatabase(t.Context(), url)
	require.NoError(t, err)
	defer db.Close()
	var objects int
	require.NoError(t, db.QueryRowContext(t.Context(), countObjects, prefix+"%").Scan(&objects))
	require.Zero(t, objects)

	admin, err := connectKafka(t.Context(), []string{kafka})
	require.NoError(t, err)
	defer admin.Close()
	// Brokers learn of a deletion after the controller has confirmed it.
	require.NoError(t, poll(t.Context(), "wait for the deletions", func(ctx context.Context) (bool, error) {
		topics, topicsErr := admin.ListTopics(ctx)
		groups, groupsErr := admin.ListGroups(ctx)
		left := slices.ContainsFunc(append(topics.Names(), groups.Groups()...), func(name string) bool {
			return strings.HasPrefix(name, prefix)
		})
		return !left, errors.Join(topicsErr, groupsErr)
	}))
}
