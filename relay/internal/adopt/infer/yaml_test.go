package infer

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	articleColumns = "event_id, aggregate_type, aggregate_id, event_type, status TEXT DEFAULT 'NEW', retry_count INT, next_retry_at DATETIME"
	ownColumns     = articleColumns + ", topic, message_key, headers, last_error, created_at, updated_at, sent_at, kafka_topic, kafka_partition, kafka_offset"
)

func TestScheduleMarginIsOnlyOffered(t *testing.T) {
	t.Parallel()
	offer := regexp.MustCompile(`\noutbox:\n(  \w.*\n)+  # schedule_margin: never +# `)
	for _, c := range []struct {
		sql, preset string
		offered     bool
	}{
		{outboxWith("sent BOOL, available_at DATETIME"), "none", true},
		{outboxWith("sent BOOL"), "none", false},
		{outboxWith(articleColumns), "article-postgres", true},
		{outboxWith(ownColumns) + "CREATE TABLE postrider_schema (n)", "postrider", false},
	} {
		result, err := fromSQL(t, "outbox", c.sql, "topic=orders")
		require.NoError(t, err)
		require.Equal(t, c.preset, load(t, result.YAML).Outbox.Preset)
		require.Equal(t, c.offered, offer.MatchString(result.YAML), result.YAML)
		require.NotRegexp(t, `(?m)^ *schedule_margin`, result.YAML)
	}
}
