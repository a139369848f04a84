package infer

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	offeredWhere  = regexp.MustCompile(`--set '(outbox\.where=[^']*)'`)
	offeredUpdate = regexp.MustCompile(`UPDATE [^;]*`)
)

func TestRowsThatAnotherColumnShowsAsSentAreAskedAbout(t *testing.T) {
	t.Parallel()
	// The first row is sent by the marker, the second by the other column, and the third is pending.
	times, flags := []string{"@0, NULL", "NULL, @0", "NULL, NULL"}, []string{"1, 0", "0, 1", "0, 0"}
	for columns, c := range map[string]struct {
		marker string
		rows   []string
	}{
		"sent_scheduled DATETIME, sent_immediately DATETIME": {"sent_at=sent_scheduled", times},
		"sent_at DATETIME, published_at DATETIME":            {"sent_at=sent_at", times},
		"sent_at DATETIME, processed_at DATETIME":            {"sent_at=sent_at", times},
		"sent_at DATETIME, sent_on_retry DATETIME":           {"", times},
		"versendet DATETIME, sofort DATETIME":                {"sent_at=versendet", times},
		"versendet DATETIME, beleg TEXT":                     {"sent_at=versendet", []string{"@0, NULL", "NULL, 'r1'", "NULL, ''"}},
		"sent BOOL, processed BOOL":                          {"status=sent", flags},
		"published BOOL, sent_inline BOOL":                   {"", flags},
		"enviado BOOL, directo BOOL":                         {"status=enviado", flags},
		"sent BOOL, is_pending BOOL":                         {"", []string{"1, 1", "0, 0", "0, 1"}},
		"sent BOOL, relayed_directly DATETIME":               {"", []string{"1, NULL", "0, @0", "0, NULL"}},
		"sent_at DATETIME, sent BOOL":                        {"status=-", []string{"@0, 0", "NULL, 1", "NULL, 0"}},
		"sent_at DATETIME, status TEXT":                      {"status=-", []string{"@0, 'NEW'", "NULL, 'DONE'", "NULL, 'NEW'"}},
		"sent BOOL, status TEXT":                             {"status=sent", []string{"1, 'NEW'", "0, 'COMPLETED'", "0, 'NEW'"}},
		"send_status TEXT, state TEXT":                       {"", []string{"'SENT', 'NEW'", "'NEW', 'SENT'", "'NEW', 'NEW'"}},
	} {
		t.Run(columns, func(t *testing.T) {
			t.Parallel()
			rival := strings.Fields(columns)[2]
			answer := func(answers ...string) (*Result, error) {
				if c.marker != "" {
					answers = append(answers, columnKeys+c.marker)
				}
				return fromSQL(t, "outbox", dated(outboxWith(columns, c.rows...)), append(answers, "topic=orders")...)
			}
			if field, _, chosen := strings.Cut(c.marker, "="); chosen {
				_, err := fromSQL(t, "outbox", dated(outboxWith(columns, c.rows...)), "topic=orders")
				require.ErrorContains(t, err, columnKeys+field)
			}
			_, err := answer()
			require.ErrorContains(t, err, "--ignore-column "+rival)
			where := offeredWhere.FindStringSubmatch(err.Error())[1]
			for flag, pending := range map[string]int64{where: 1, "--ignore-column=" + rival: 2, confirmFlag: 2} {
				result, err := answer(flag)
				require.NoError(t, err, flag)
				require.Equal(t, pending, result.Pending, flag)
				require.Equal(t, flag == confirmFlag, strings.Contains(result.YAML, "for the second time"), flag)
			}
		})
	}
}

func TestOfferedFiltersKeepEarlierAnswers(t *testing.T) {
	t.Parallel()
	table := dated(outboxWith("sent_at DATETIME, sent_inline DATETIME, sent_manually BOOL, failed DATETIME",
		"NULL, @0, 0, NULL", "NULL, NULL, 1, NULL", "NULL, NULL, 0, @0", "NULL, NULL, 0, NULL"))
	answers := []string{"topic=orders"}
	for range 3 {
		_, err := fromSQL(t, "outbox", table, answers...)
		require.ErrorContains(t, err, "outbox.where")
		answers = append(answers, offeredWhere.FindStringSubmatch(err.Error())[1])
	}
	result, err := fromSQL(t, "outbox", table, answers...)
	require.NoError(t, err)
	require.EqualValues(t, 1, result.Pending)
}

func TestSentRowsThatNoFilterCanSkipGetAnUpdate(t *testing.T) {
	t.Parallel()
	for name, table := range map[string]string{
		"zero times": outboxWith("sent BOOL, sent_inline DATETIME", "0, @0", "0, '0001-01-01 00:00:00'"),
		"a preset's sent time": outboxWith("event_id, aggregate_type, aggregate_id, event_type, retry_count INT, "+
			"next_retry_at DATETIME, status TEXT, sent_at DATETIME",
			"'a', 'O', 'o1', 'T', 0, NULL, 'NEW', @0", "'b', 'O', 'o1', 'T', 0, NULL, 'NEW', NULL"),
		"a preset's status": `CREATE TABLE outbox (id TEXT PRIMARY KEY, event_type TEXT, serialized_event TEXT,
			publication_date DATETIME, completion_date DATETIME, status TEXT);
			INSERT INTO outbox VALUES ('a', 'T', '{}', @0, NULL, 'COMPLETED'), ('b', 'T', '{}', @0, NULL, 'PUBLISHED');`,
	} {
		_, err := fromSQL(t, "outbox", dated(table), "topic=orders")
		require.ErrorContains(t, err, "UPDATE ", name)
		require.NotContains(t, err.Error(), "outbox.where", name)
		result, err := fromSQL(t, "outbox", dated(table)+offeredUpdate.FindString(err.Error()), "topic=orders")
		require.NoError(t, err, name)
		require.Equal(t, []int64{1, 1}, []int64{result.Pending, result.Sent}, name)
	}
}

func TestInstructionsAndClaimsAreNotOfferedAsMarkers(t *testing.T) {
	t.Parallel()
	table := dated(outboxWith("sampled BOOL, send_immediately BOOL, resend BOOL, schedule_after DATETIME, push_started_at DATETIME, "+
		"push_completed_at DATETIME", "1, 1, 1, @0, @0, @0", "1, 1, 1, @0, @0, NULL", "0, 0, 0, NULL, NULL, NULL"))
	_, err := fromSQL(t, "outbox", table, "topic=orders")
	require.ErrorContains(t, err, "but push_completed_at might")
	result, err := fromSQL(t, "outbox", table, "topic=orders", "outbox.columns.sent_at=push_completed_at")
	require.NoError(t, err)
	require.EqualValues(t, 2, result.Pending)
}

func TestAttemptColumnIsNamedIfNothingElseMayMark(t *testing.T) {
	t.Parallel()
	_, err := fromSQL(t, "outbox", outboxWith("times_sent INT", "1", "0"), "topic=orders")
	require.ErrorContains(t, err, "but times_sent might")
}

func TestOwnTableAsksOnlyAboutAddedColumns(t *testing.T) {
	t.Parallel()
	table := dated(outboxWith(ownColumns+", partition_key TEXT, published_at DATETIME") + `CREATE TABLE postrider_schema (n);
		INSERT INTO outbox (payload, aggregate_id, message_key, sent_at) VALUES ('{}', 'o1', 'c7', @0), ('{}', 'o1', NULL, NULL);`)
	result, err := fromSQL(t, "outbox", table, "topic=orders")
	require.NoError(t, err)
	require.Equal(t, "postrider", load(t, result.YAML).Outbox.Preset)
	_, err = fromSQL(t, "outbox", table+"UPDATE outbox SET partition_key = 'p', published_at = sent_at", "topic=orders")
	require.ErrorContains(t, err, "message_key=partition_key")
	require.ErrorContains(t, err, "UPDATE ")
}

func TestSecondMarkerOfAnEmptyTableIsReported(t *testing.T) {
	t.Parallel()
	result, err := fromSQL(t, "outbox", outboxWith("sent_at DATETIME, sent_inline DATETIME"), "topic=orders")
	require.NoError(t, err)
	require.Contains(t, result.YAML, "sent_inline may also mark rows as sent")
}

func TestOrdinaryColumnsBesideAMarkerAskNothing(t *testing.T) {
	t.Parallel()
	for columns, rows := range map[string][]string{
		"sent_at DATETIME, sent_inline DATETIME":            {"@0, @0", "@0, NULL", "NULL, NULL"},
		"sent BOOL, sent_at DATETIME":                       {"1, @0", "0, NULL"},
		"sent BOOL, urgent BOOL, paid_at DATETIME":          {"1, 0, NULL", "0, 1, @0"},
		"sent BOOL, times_sent INT, sent_count INT":         {"1, 1, 1", "0, 1, 1"},
		"sent BOOL, created DATE, sent_time DATE NOT NULL":  {"1, @0, @0", "0, @0, @0"},
		"sent BOOL, order_status TEXT, was_order_sent BOOL": {"1, 'NEW', 0", "0, 'SHIPPED', 0"},
		"sent BOOL, order_shipped_at DATETIME":              {"1, NULL", "0, @0"},
		"sent BOOL, type TEXT, action TEXT":                 {"1, 'Post', 'created'", "0, 'Post', 'published'"},
	} {
		result, err := fromSQL(t, "outbox", dated(outboxWith(columns, rows...)), "topic=orders")
		require.NoError(t, err, columns)
		require.EqualValues(t, 1, result.Pending, columns)
	}
}
