package infer

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPropertiesFileIsReferencedNotCopied(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "client.properties")
	require.NoError(t, os.WriteFile(file, []byte("bootstrap.servers=127.0.0.1:1\nkey.serializer=x\nsasl.password=hunter2\nclient.id=file\n"), 0o600))
	result, err := fromSQL(t, "outbox", outboxWith("msg_key TEXT, sent BOOL"), "topic=orders", "kafka_properties_file="+file, "kafka.client.id=flag")
	require.NoError(t, err)
	require.Empty(t, result.Warnings)
	require.NotContains(t, result.YAML, "bootstrap.servers:")
	cfg := load(t, result.YAML)
	require.Equal(t, file, cfg.KafkaPropertiesFile)
	require.Equal(t, "flag", cfg.Kafka.Reveal()["client.id"])
}

func TestAbbreviatedNames(t *testing.T) {
	t.Parallel()
	for _, deleted := range []string{"DEL_YN", "DELETE_FLG", "cancelInd"} {
		result, err := fromSQL(t, "outbox", outboxWith("TOPIC_NM TEXT, EVT_TYPE_CD TEXT, SEND_YN TEXT, "+deleted+" TEXT", "'t', 'X', 'N', 'N'", "'t', 'X', 'N', 'Y'"))
		require.NoError(t, err)
		require.Contains(t, result.YAML, "topic: TOPIC_NM")
		require.Contains(t, result.YAML, "event_type: EVT_TYPE_CD")
		require.Equal(t, []int64{1, 1}, []int64{result.Pending, result.Other}, deleted)
	}
}

func TestUnclearDeletionFlagIsReported(t *testing.T) {
	t.Parallel()
	result, err := fromSQL(t, "outbox", outboxWith("sent BOOL, del_flag INT", "0, 0", "0, 2"), "topic=orders")
	require.NoError(t, err)
	require.Contains(t, result.YAML, "del_flag may mark rows as deleted")
}

func TestMissingTopicOffersAColumn(t *testing.T) {
	t.Parallel()
	_, err := fromSQL(t, "outbox", outboxWith("sent BOOL"))
	require.ErrorContains(t, err, "outbox.columns.topic=COLUMN")
}

func TestEpochColumnOrdersAnEmptyTable(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"gmt_create", "create_ms", "CRT_DT", "written_epoch"} {
		result, err := fromSQL(t, "outbox", "CREATE TABLE outbox (id TEXT PRIMARY KEY, payload TEXT, sent BOOL, "+name+" BIGINT NOT NULL)", "topic=orders")
		require.NoError(t, err)
		require.Contains(t, result.YAML, "order_by: "+name)
	}
}

func TestSnowflakeIDsGetAPrefix(t *testing.T) {
	t.Parallel()
	result, err := fromSQL(t, "outbox", "CREATE TABLE outbox (id BIGINT PRIMARY KEY, payload TEXT, sent BOOL); INSERT INTO outbox VALUES (1900000000000004096, '{}', 0)", "topic=orders")
	require.NoError(t, err)
	require.Equal(t, "shop.outbox:", load(t, result.YAML).Outbox.EventIDPrefix)
}

func TestCAPMessageIDsAreKept(t *testing.T) {
	t.Parallel()
	result, err := fromSQL(t, "published", `CREATE TABLE published (Id BIGINT PRIMARY KEY, Version TEXT, Name TEXT, Content TEXT, Retries INT,
		Added DATETIME, ExpiresAt DATETIME, StatusName TEXT)`)
	require.NoError(t, err)
	outbox := load(t, result.YAML).Outbox
	require.Equal(t, "cap", outbox.Preset)
	require.Empty(t, outbox.EventIDPrefix)
}

func TestFileNamesTheOutbox(t *testing.T) {
	t.Parallel()
	for want, settings := range map[string][]string{"outbox": nil, "billing": {"outbox.name=billing"}} {
		result, err := fromSQL(t, "outbox", outboxWith("topic TEXT, sent_at DATETIME"), settings...)
		require.NoError(t, err)
		require.Regexp(t, `(?m)^  name: `+want+` `, result.YAML)
		require.Less(t, strings.Count(result.YAML, "\n"), 40)
	}
}
