package e2e

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

type polledRow struct {
	id                    int64
	eventID, key, payload string
}

// claimLikePoller claims a batch as the home-made poller of an article table does.
func claimLikePoller(r *rig) (batch []polledRow) {
	due, limit, claim := "status IN ('NEW', 'FAILED') AND next_retry_at <= NOW()", 10, "status = 'SENDING'"
	if !r.isPostgres() {
		due, limit = "status = 'PENDING' AND (next_retry_at IS NULL OR next_retry_at <= NOW())", 100
		claim = "status = 'PROCESSING', updated_at = NOW()"
	}
	tx, err := r.db.Begin()
	require.NoError(r.t, err)
	defer tx.Rollback()
	rows, err := tx.Query(fmt.Sprintf("SELECT id, event_id, aggregate_id, payload FROM %s WHERE %s ORDER BY id LIMIT %d FOR UPDATE SKIP LOCKED",
		r.table, due, limit))
	require.NoError(r.t, err)
	defer rows.Close()
	for rows.Next() {
		var row polledRow
		require.NoError(r.t, rows.Scan(&row.id, &row.eventID, &row.key, &row.payload))
		batch = append(batch, row)
	}
	require.NoError(r.t, rows.Err())
	require.NotEmpty(r.t, batch)
	for _, row := range batch {
		_, err := tx.Exec(fmt.Sprintf("UPDATE %s SET %s WHERE id = %d", r.table, claim, row.id))
		require.NoError(r.t, err)
	}
	require.NoError(r.t, tx.Commit())
	return batch
}

// pollUntilCrash sends and marks one row at a time, and stops between the send and the mark of row n+1. It returns
// the rows it marked.
func pollUntilCrash(r *rig, n int) (marked []polledRow) {
	producer := r.kafkaClient(kgo.ProducerLinger(0))
	defer producer.Close()
	for {
		for _, row := range claimLikePoller(r) {
			record := &kgo.Record{Topic: r.name, Key: []byte(row.key), Value: []byte(row.payload)}
			require.NoError(r.t, producer.ProduceSync(r.t.Context(), record).FirstErr())
			if len(marked) == n {
				return marked
			}
			r.exec(fmt.Sprintf("UPDATE %s SET status = 'SENT', sent_at = NOW() WHERE id = %d", r.table, row.id))
			marked = append(marked, row)
		}
	}
}

func TestTakeover_FromPollerThatCrashedMidBatch(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
		r.articleTable()
		if !tier.IsFull() { // the full tier waits out the default of one minute
			r.set("relay.claim_timeout", "6s")
		}
		want := r.insert(300, 4)
		for _, row := range pollUntilCrash(r, 153) {
			want[row.key] = want[row.key][1:]
		}
		require.Greater(t, r.count("status IN ('SENDING', 'PROCESSING')"), 4)

		relay := r.start("run")
		r.awaitCount("status <> 'SENT'", 0)
		require.Zero(t, relay.stop())
		r.ok("run", "--until-drained") // a restart finds nothing to resend

		byPoller := func(record *kgo.Record) bool { return len(record.Headers) == 0 }
		require.Equal(t, want, idsByKey(slices.DeleteFunc(r.records(), byPoller)))
	})
}
