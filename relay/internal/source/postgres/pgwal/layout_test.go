package pgwal

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/source/cdc"
)

const (
	partitionedTable = plainTable + " PARTITION BY LIST (k); CREATE TABLE a PARTITION OF outbox FOR VALUES IN ('k')"
	createB          = "CREATE TABLE b (LIKE outbox INCLUDING DEFAULTS)"
	fillB            = "INSERT INTO b (k, payload) VALUES ('b', 'b')"
	attachB          = "ALTER TABLE outbox ATTACH PARTITION b FOR VALUES IN ('b')"
)

func (r *rig) gap(err error, reason string) *cdc.Gap {
	r.Helper()
	gap, ok := errors.AsType[*cdc.Gap](err)
	require.True(r, ok, "not a gap: %v", err)
	require.Contains(r, gap.Reason, reason)
	return gap
}

func TestRowsThatBypassTheWALStopTheReader(t *testing.T) {
	t.Parallel()
	const swap = "ALTER TABLE outbox RENAME TO away; ALTER TABLE b RENAME TO outbox; INSERT INTO outbox (k, payload) VALUES ('b', 'b'); " +
		"ALTER TABLE outbox RENAME TO b; ALTER TABLE away RENAME TO outbox"
	for name, c := range map[string]struct {
		reason     string
		statements []string
	}{
		"attached with rows":           {"attached", []string{createB, fillB, attachB, "INSERT INTO outbox (k, payload, status) VALUES ('b', 'x', 'SENT')"}},
		"filled and attached together": {"attached", []string{createB + "; " + fillB + "; " + attachB}},
		"renamed as it is attached":    {"attached", []string{createB, fillB, "ALTER TABLE b RENAME TO c; " + strings.Replace(attachB, " b ", " c ", 1)}},
		"attached below a partition":   {"attached", []string{createB + " PARTITION BY LIST (payload); CREATE TABLE c PARTITION OF b DEFAULT", fillB, attachB}},
		"detached in between": {"attached", []string{"ALTER TABLE outbox DETACH PARTITION a", "INSERT INTO a (k, payload) VALUES ('k', 'b')",
			"ALTER TABLE outbox ATTACH PARTITION a FOR VALUES IN ('k')"}},
		"unlogged in between": {"unlogged", []string{"ALTER TABLE a SET UNLOGGED; INSERT INTO a (k, payload) VALUES ('k', 'b'); ALTER TABLE a SET LOGGED"}},
		"swapped and back":    {"changed back", []string{createB, swap}},
	} {
		t.Run(name, func(t *testing.T) {
			eachServer(t, strings.Replace(partitionedTable, "payload text", "payload text, status text DEFAULT 'NEW'", 1), func(r *rig) {
				at, l := r.init(), r.log()
				r.exec(insert(1, 1))
				s := r.open(at)
				r.exec(c.statements...)
				r.gap(r.failure(s), c.reason)
				_, err := l.Lag(r.ctx, at)
				r.gap(err, c.reason)
				_, err = l.Open(r.ctx, at)

				at, err = l.Accept(r.ctx, at, r.gap(err, c.reason))
				require.NoError(r, err)
				r.exec(insert(2, 2))
				allowed := [][]string{numbers(1, 2)}
				if name == "detached in between" && r.value("SELECT current_setting('server_version_num')") < "150000" {
					// The WAL sender takes the detached table for a partition until any publication in the database
					// changes, and other tests change theirs at any time.
					allowed = append(allowed, []string{"1", "b", "2"})
				}
				require.Contains(r, allowed, payloads(r.drain(at)))
			})
		})
	}
}

func TestRoutineMaintenanceIsNoGap(t *testing.T) {
	eachServer(t, partitionedTable, func(r *rig) {
		at, early := r.init(), r.connect()
		r.execOn(early, "BEGIN; SELECT pg_current_xact_id()")
		r.exec(insert(1, 1), "CREATE TABLE c PARTITION OF outbox FOR VALUES IN ('c'); INSERT INTO outbox (k, payload) VALUES ('c', '2')")
		r.execOn(early, "INSERT INTO outbox (k, payload) VALUES ('c', '3'); COMMIT")
		r.exec(createB, attachB, "INSERT INTO b (k, payload) VALUES ('b', '4')")
		for _, statement := range []string{
			"SELECT", "VACUUM FULL a", "ALTER TABLE outbox ADD extra float8 DEFAULT random()", "GRANT SELECT ON outbox, a TO PUBLIC", "CREATE INDEX ON outbox (k)",
			"TRUNCATE a; " + insert(5, 5), "CREATE ROLE $name; ALTER TABLE outbox OWNER TO $name", "ALTER TABLE c RENAME TO d",
		} {
			r.exec(statement)
			_, s, err := r.log().inspect(r.ctx)
			require.NoError(r, err)
			at.Table, err = r.log().checkLayout(r.ctx, s, at.Table)
			require.NoError(r, err, statement)
		}
		require.Equal(r, numbers(1, 5), payloads(r.drain(at)))
	})
}

func TestPositionWithoutALayoutChecksOnlyRecentPartitions(t *testing.T) {
	eachServer(t, partitionedTable, func(r *rig) {
		at := r.init()
		at.Table = ""
		r.exec(insert(1, 1))
		require.Equal(r, numbers(1, 1), payloads(r.drain(at)))
		r.exec(createB, fillB, attachB)
		_, err := r.log().Open(r.ctx, at)
		r.gap(err, "attached")
	})
}

func TestAcceptingAGapAcceptsNoOther(t *testing.T) {
	eachServer(t, partitionedTable, func(r *rig) {
		at, l := r.init(), r.log()
		r.exec("ALTER TABLE a SET UNLOGGED", insert(1, 1), createB, fillB, attachB)
		_, err := l.Open(r.ctx, at)
		r.gap(err, "b was attached")
		gap := r.gap(err, "unlogged")

		r.exec("ALTER TABLE a SET LOGGED", "CREATE TABLE c (LIKE b); INSERT INTO c (k) VALUES ('c'); ALTER TABLE outbox ATTACH PARTITION c DEFAULT")
		at, err = l.Accept(r.ctx, at, gap)
		require.NoError(r, err)
		_, err = l.Open(r.ctx, at)
		require.NotContains(r, r.gap(err, "c was attached").Reason, ";")
	})
}

func TestAReplacedTableIsNamedSoThatItCanBeDrained(t *testing.T) {
	eachServer(t, plainTable, func(r *rig) {
		at := r.init()
		r.exec(insert(1, 1), "ALTER TABLE outbox RENAME TO away; CREATE TABLE outbox (LIKE away)")
		_, err := r.log().Open(r.ctx, at)
		require.ErrorContains(r, err, "unpublished events of away")
		r.options.Table.Name = "away"
		require.Equal(r, numbers(1, 1), payloads(r.drain(at)))
	})
}
