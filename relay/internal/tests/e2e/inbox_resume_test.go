package e2e

import (
	"encoding/hex"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestInboxResume_RaisesOnlyThePositionsBeforeAGap(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMySQL, onMariaDB, onSQLite}, func(t *testing.T, r *rig) {
		resume := func(want int, flags ...string) string {
			t.Helper()
			out, said, code := r.run(append([]string{"inbox", "resume", "--group", r.name}, flags...)...)
			require.Equal(t, want, code, said)
			return out + said
		}
		require.Contains(t, resume(4, "--yes"), "database.url")
		r.ownTable()
		require.Contains(t, resume(4, "--yes"), "has no positions in this database")

		r.insert(6, 1)
		r.drainLog()
		topics, err := r.admin.ListTopics(t.Context(), r.name)
		require.NoError(t, err)
		id, partition := topics[r.name].ID, int32(0)
		for n, records := range kafkatest.CommittedRecords(t, r.brokers, r.name) {
			if len(records) > 0 {
				partition = int32(n)
			}
		}
		key := fmt.Sprint(hex.EncodeToString(id[:]), ":", partition)
		rows := [][3]string{{r.name, "position " + r.name, key}, {"other", "position " + r.name, key}, {r.name, r.name, key},
			{r.name, "position " + r.name, fmt.Sprintf("%032d:%d", 1, partition)}, {r.name, "position deleted", key}}
		for _, row := range rows {
			r.exec(fmt.Sprintf("INSERT INTO inbox_watermarks (consumer_group, stream, record_key, version) VALUES ('%s', '%s', '%s', 2)", row[0], row[1], row[2]))
		}
		at := func(offset int) (n int) {
			require.NoError(t, r.db.QueryRow(fmt.Sprint("SELECT count(*) FROM inbox_watermarks WHERE version = ", offset)).Scan(&n))
			return n
		}

		kafkatest.DeleteRecords(t, r.brokers, r.name, partition, 2)
		said := resume(0)
		require.Contains(t, said, "deleted nothing")
		require.Contains(t, said, "topic deleted was not checked")
		kafkatest.DeleteRecords(t, r.brokers, r.name, partition, 4)
		require.Regexp(t, fmt.Sprintf(`%s +%d +2 +3\n`, r.name, partition), resume(0, "--dry-run"))
		require.Contains(t, resume(2), "give up 2 deleted offsets in 1 partition")
		require.Equal(t, len(rows), at(2))
		resume(0, "--yes")
		require.Equal(t, []int{len(rows) - 1, 1}, []int{at(2), at(4)})

		kafkatest.DeleteRecords(t, r.brokers, r.name, partition, 5)
		skipped := kadm.Offsets{}
		skipped.AddOffset(r.name, partition, 5, -1)
		require.NoError(t, r.admin.CommitAllOffsets(t.Context(), r.name, skipped))
		require.Contains(t, resume(0), "deleted nothing", "an operator has skipped the record")
	})
}
