package pgwal

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
)

// BenchmarkDrain reads a backlog of 300-byte events from a table with the standard columns.
func BenchmarkDrain(b *testing.B) {
	r := newRig(b, testdb.Required(b, oldest), `CREATE TABLE outbox (id bigserial, event_id text DEFAULT gen_random_uuid(), aggregate_type text DEFAULT 'order',
		aggregate_id text, event_type text DEFAULT 'OrderCreated', topic text, message_key text, payload bytea DEFAULT repeat('x', 300)::bytea,
		headers json, status text DEFAULT 'NEW', retry_count int DEFAULT 0, next_retry_at timestamptz, last_error text,
		created_at timestamptz DEFAULT clock_timestamp(), updated_at timestamptz DEFAULT clock_timestamp(), sent_at timestamptz,
		kafka_topic text, kafka_partition int, kafka_offset bigint)`)
	r.options.Table.Columns = config.Default().Outbox.Columns
	at := r.init()
	for left := b.N; left > 0; left -= 1000 {
		r.exec(fmt.Sprintf("INSERT INTO outbox (aggregate_id) SELECT generate_series(1, %d)", min(left, 1000)))
	}
	b.ReportAllocs()
	b.ResetTimer()
	s, n := r.open(at), 0
	for batch := (cdc.Batch{}); !batch.CaughtUp; n += len(batch.Changes) {
		batch = r.next(s)
	}
	require.Equal(b, b.N, n)
}
