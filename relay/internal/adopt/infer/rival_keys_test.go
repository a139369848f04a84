package infer

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const eventuateTable = `CREATE TABLE outbox (id TEXT PRIMARY KEY, destination TEXT, headers TEXT, payload TEXT,
	published INT, creation_time BIGINT, `

func TestKeyColumnsThatDifferAreAskedAbout(t *testing.T) {
	t.Parallel()
	for columns, answers := range map[string][]string{
		"key BLOB, partition_key TEXT":          {"key", "partition_key"},
		"PartitionKey TEXT, MessageKey TEXT":    {"MessageKey", "PartitionKey"},
		"kafka_key TEXT, ordering_key TEXT":     {"kafka_key", "ordering_key"},
		"key TEXT, msg_key TEXT":                {"key", "msg_key"},
		"event_key TEXT, shard_key TEXT":        {"event_key", "shard_key"},
		"record_key TEXT, routing_key TEXT":     {"record_key", "routing_key"},
		"aggregate_id TEXT, partition_key TEXT": {"-", "partition_key"},
		"aggregate_id TEXT, entity_id TEXT":     {"-", "entity_id"},
		"object_id TEXT, resource_id TEXT":      {"-", "resource_id"},
	} {
		t.Run(columns, func(t *testing.T) {
			t.Parallel()
			table := outboxWith(columns+", sent BOOL", "'order-1', 'order-1', 0", "'line-2', 'order-1', 0")
			_, question := fromSQL(t, "outbox", table, "topic=orders")
			for _, answer := range answers {
				require.ErrorContains(t, question, "--set outbox.columns.message_key="+answer)
				_, err := fromSQL(t, "outbox", table, "topic=orders", "outbox.columns.message_key="+answer)
				require.NoError(t, err)
			}
			require.NotContains(t, question.Error(), "order-1")
		})
	}
}

func TestKeyThatIsMissingOrComputedIsAskedAbout(t *testing.T) {
	preset := eventuateTable + `kafka_key TEXT);
		INSERT INTO outbox VALUES ('a', 't', '{"PARTITION_ID":"o1"}', '{}', 0, NULL, 'l1')`
	requireQuestions(t, map[string]question{
		"the preset's key": {preset, "--ignore-column=kafka_key", [3]int64{1, 0, 0}},
		"the added column": {preset, "outbox.columns.message_key=kafka_key", [3]int64{1, 0, 0}},
		"one in each row": {outboxWith("key TEXT, partition_key TEXT, sent BOOL", "'l1', '', 0", "'', 'o1', 0"),
			"outbox.columns.message_key=coalesce(key,partition_key)", [3]int64{2, 0, 0}},
	})
}

func TestUnusedPartitionKeyIsReported(t *testing.T) {
	t.Parallel()
	const columns = "key TEXT, partition_key TEXT, sent BOOL"
	for table, settings := range map[string][]string{
		outboxWith(columns):                  {"topic=orders"},
		outboxWith(columns, "'l1', 'o1', 0"): {"topic=orders", "outbox.columns.message_key=key"},
	} {
		result, err := fromSQL(t, "outbox", table, settings...)
		require.NoError(t, err)
		require.Equal(t, "key", load(t, result.YAML).Outbox.Columns.MessageKey)
		require.Contains(t, strings.Join(result.Warnings, "\n"), "partitioned and ordered by key, not by partition_key")
	}
}

func TestOrdinaryKeyColumnsAskNothing(t *testing.T) {
	t.Parallel()
	for columns, rows := range map[string][]string{
		"key BLOB, partition_key TEXT":          {"x'6f31', 'o1'", "'o2', NULL"},
		"msg_key TEXT, partition_key TEXT":      {"'o1', ''"},
		"key TEXT, message_key TEXT":            {"'o1', 'o1'"},
		"aggregate_id TEXT, message_key TEXT":   {"'o1', NULL", "'o1', 'c7'"},
		"aggregate_id TEXT, partition_key TEXT": {"'o1', NULL", "'o1', 'o1'"},
		"aggregate_id TEXT, saga_id TEXT":       {"'o1', 's1'"},
		"aggregate_id TEXT, routing_key TEXT":   {"'o1', 'order.paid'"},
		"key TEXT, idempotency_key TEXT":        {"'o1', 'r1'", "'o1', 'r1'"},
	} {
		rows = mapEach(rows, func(row string) string { return row + ", 0" })
		result, err := fromSQL(t, "outbox", outboxWith(columns+", sent BOOL", rows...), "topic=orders")
		require.NoError(t, err, columns)
		require.Empty(t, result.Warnings, columns)
	}
}
