package sqlnotes

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/schema"
)

func TestCorrectChangesOnlyCommentsBetweenStatements(t *testing.T) {
	t.Parallel()
	comments := regexp.MustCompile(`(?m)^--.*\n`)
	for _, d := range []outbox.Dialect{outbox.Postgres, outbox.MySQL, outbox.MariaDB, outbox.SQLite} {
		for _, layout := range []schema.Layout{{}, {Payload: outbox.Text}, {OutboxTable: "events", Partitioned: d != outbox.SQLite}} {
			released, err := layout.Print(d)
			require.NoError(t, err)
			got := Correct(released)
			require.Equal(t, comments.ReplaceAllString(released, ""), comments.ReplaceAllString(got, ""))
			require.NotRegexp(t, "PostgreSQL 15|microseconds|times faster|table of its own", got)
			require.Contains(t, got, "scheduled event")
		}
	}
}
