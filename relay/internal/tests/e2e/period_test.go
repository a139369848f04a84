package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func (r *rig) listedIn(period ...string) string {
	return strings.Join(r.listedIDs("SENT", period...), " ")
}

func TestPeriod_IsExactAndIncludesWhatWasPublishedInIt(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMySQL, onSQLite}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(5, 1)
		r.ok("run", "--until-drained")
		start := time.Now().Add(-time.Hour).Truncate(time.Second)
		at := func(ms int) time.Time { return start.Add(time.Duration(ms) * time.Millisecond) }
		for id, ms := range map[string][2]int{"e1": {-2, -1}, "e2": {-86_400_000, 5}, "e3": {0, 1}, "e4": {1, 9}, "e5": {2, 9}} {
			r.exec(fmt.Sprintf("UPDATE outbox_events SET created_at = %s, sent_at = %s WHERE event_id = '%s'", wallTime(at(ms[0])), wallTime(at(ms[1])), id))
		}
		since, until := at(0).Format(time.RFC3339Nano), at(2).Format(time.RFC3339Nano)

		require.Equal(t, "e2 e3 e4 e5", r.listedIn("--since", since))
		require.Equal(t, "e1 e2 e3 e4", r.listedIn("--until", until))
		require.Equal(t, "e1 e2 e3 e4 e5", r.listedIn("--since", "1900-01-01", "--until", "2999-01-01"))
		require.Empty(t, r.listedIn("--since", "30m"))
		require.Contains(t, r.ok("verify", "--since", since, "--until", until), "3 checked, 0 missing")
		require.Contains(t, r.eventsExits(2, "replay --since 1h --until 2h"), "must be earlier than --until")
		require.Regexp(t, `with --since 20\S+Z --after `, r.eventsExits(0, "replay --since 2h --limit 1 --yes"))
		require.Contains(t, r.eventsExits(0, "replay --yes --since "+since+" --until "+until), "3 queued")

		_, log, code := r.run("run", "--until-drained")
		require.Zero(t, code, log)
		require.Len(t, r.records(), 9)
		require.Equal(t, 1, strings.Count(log, "after a replay"), log)
	})
}

func TestPeriod_IncludesAnEventThatCameDueInIt(t *testing.T) {
	eachUserTable(t, eachReader, func(t *testing.T, u userTable) {
		day := time.Now().Add(-24 * time.Hour)
		u.write("old", "a", day, day)
		u.write("timeout", "b", day, time.Now().Add(-time.Minute))
		u.drain()
		want := "old timeout" // Both were published just now.
		if u.logOnly() {
			want = "timeout"
		}
		require.Equal(t, want, u.listedIn("--since", "1h"))
		require.Empty(t, u.listedIn("--until", "25h"))
	})
}
