package infer

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var daysAgo = regexp.MustCompile(`@-?\d+`)

// dated replaces @N with the time N days ago.
func dated(statements string) string {
	return daysAgo.ReplaceAllStringFunc(statements, func(days string) string {
		n, _ := strconv.Atoi(days[1:])
		return time.Now().UTC().AddDate(0, 0, -n).Format("'2006-01-02 15:04:05'")
	})
}

// timed is outboxWith for a table whose first further column is the creation time.
func timed(columns string, rows ...string) string {
	return outboxWith("created_at DATETIME, "+columns, rows...)
}

// question is a table that must not be mapped until the printed answers are given.
type question struct {
	sql, answers string
	counts       [3]int64 // pending, sent and other, once answered
}

func requireQuestions(t *testing.T, questions map[string]question) {
	t.Parallel()
	for name, q := range questions {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, err := fromSQL(t, "outbox", dated(q.sql), "topic=orders")
			answers := strings.Fields(q.answers)
			for _, answer := range answers {
				key, _, _ := strings.Cut(answer, "=")
				require.ErrorContains(t, err, key)
			}
			result, err := fromSQL(t, "outbox", dated(q.sql), append(answers, "topic=orders")...)
			require.NoError(t, err)
			require.Equal(t, q.counts, [3]int64{result.Pending, result.Sent, result.Other}, result.YAML)
		})
	}
}

const deleting = " relay.after_send=delete"

func TestDeletionIsNeverInferred(t *testing.T) {
	requireQuestions(t, map[string]question{
		"today's rows": {timed("topic TEXT", "@0, 't'"), deleting, [3]int64{1, 0, 0}},
		"no time":      {outboxWith("topic TEXT", "'t'"), deleting, [3]int64{1, 0, 0}},
		"empty":        {timed("attempts INT"), deleting, [3]int64{}},
		"jobs":         {timed("queue TEXT, attempts INT", "@0, 'order-events', 0", "@0, 'mail', 0"), `outbox.where={"queue":[order-events]}` + deleting, [3]int64{1, 0, 1}},
	})
}

func TestRetentionIsOnlyOffered(t *testing.T) {
	t.Parallel()
	table := dated(timed("sent_at DATETIME", "@900, @900"))
	result, err := fromSQL(t, "outbox", table, "topic=orders")
	require.NoError(t, err)
	require.Zero(t, load(t, result.YAML).Retention.Sent)
	require.Contains(t, result.YAML, "# retention:")

	result, err = fromSQL(t, "outbox", table, "topic=orders", "retention.sent=7d")
	require.NoError(t, err)
	require.Contains(t, strings.Join(result.Warnings, "\n"), "will be REMOVED")
}

func TestBusinessColumnsAreNotTakenForMarkers(t *testing.T) {
	const noStatus = "outbox.columns.status=-"
	requireQuestions(t, map[string]question{
		"order status":        {timed("order_id INT, status TEXT", "@0, 1, 'CREATED'", "@0, 1, 'SHIPPED'", "@0, 2, 'CANCELLED'"), noStatus + deleting, [3]int64{3, 0, 0}},
		"confirmed by user":   {timed("status TEXT", "@0, 'SHIPPED'", "@0, 'NEW'"), "outbox.columns.status=status", [3]int64{1, 1, 0}},
		"payment status":      {timed("payment_id INT, status TEXT", "@0, 1, 'COMPLETED'", "@0, 2, 'PENDING'"), noStatus + deleting, [3]int64{2, 0, 0}},
		"beside a flag":       {timed("order_id INT, status TEXT, published BOOL", "@0, 1, 'CREATED', 0"), "outbox.columns.status=published", [3]int64{1, 0, 0}},
		"beside a sent time":  {timed("status TEXT, sent_at DATETIME", "@0, 'CREATED', NULL", "@0, 'COMPLETED', NULL"), noStatus, [3]int64{2, 0, 0}},
		"repeats event type":  {timed("type TEXT, status TEXT", "@0, 'PostPublished', 'PUBLISHED'", "@0, 'PostScheduled', 'SCHEDULED'"), noStatus + deleting, [3]int64{2, 0, 0}},
		"repeats the payload": {timed("status TEXT", "@0, 'SENT'", "@0, 'NEW'") + `UPDATE outbox SET payload = json_object('status', status)`, noStatus + deleting, [3]int64{2, 0, 0}},
		"allows other words":  {timed("status TEXT CHECK (status IN ('PENDING', 'PAID', 'COMPLETED'))"), noStatus + deleting, [3]int64{}},
		"alternating":         {timed("status TEXT DEFAULT 'PENDING'", "@0, 'PENDING'", "@0, 'COMPLETED'"), noStatus + deleting, [3]int64{2, 0, 0}},
		"entity's flag":       {timed("booking_id INT, completed BOOL", "@0, 1, 1", "@0, 2, 0"), noStatus + deleting, [3]int64{2, 0, 0}},
		"entity's time":       {timed("shipped_at DATETIME", "@0, @0", "@0, NULL"), "--ignore-column=shipped_at" + deleting, [3]int64{2, 0, 0}},
		"time before the row": {timed("published_at DATETIME", "@0, @300", "@0, NULL"), "--ignore-column=published_at" + deleting, [3]int64{2, 0, 0}},
		"invoice's due date":  {timed("invoice_id INT, due_date DATE, sent BOOL", "@0, 1, @-30, 0"), "--ignore-column=due_date", [3]int64{1, 0, 0}},
		"canceled order":      {timed("order_id INT, cancelled_at DATETIME, sent BOOL", "@0, 1, @0, 0"), "--ignore-column=cancelled_at", [3]int64{1, 0, 0}},
		"deleted user":        {timed("type TEXT, is_deleted BOOL, sent BOOL", "@0, 'UserDeleted', 1, 0"), "--ignore-column=is_deleted", [3]int64{1, 0, 0}},
	})
}

func TestAgeAndVagueNamesDoNotDecide(t *testing.T) {
	const codes = "outbox.states.new=0,1 outbox.states.sent=2"
	requireQuestions(t, map[string]question{
		"older code":         {timed("state INT DEFAULT 0", "@1, 1", "@0, 0"), codes, [3]int64{2, 0, 0}},
		"code with retries":  {timed("state INT DEFAULT 0, attempts INT, next_attempt_at DATETIME", "@1, 1, 0, @0", "@0, 0, 0, @0"), codes, [3]int64{2, 0, 0}},
		"code with attempts": {timed("state INT DEFAULT 0, send_time DATETIME", "@1, 1, @0", "@0, 0, NULL"), codes + " --ignore-column=send_time", [3]int64{2, 0, 0}},
		"future time":        {timed("published_at DATETIME", "@0, @-400", "@0, NULL"), "outbox.columns.next_retry_at=published_at" + deleting, [3]int64{2, 0, 0}},
		"send time":          {timed("send_time DATETIME", "@0, @0", "@0, NULL"), "outbox.columns.sent_at=send_time", [3]int64{1, 1, 0}},
		"lease":              {timed("delivered_at DATETIME", "@0, @0", "@0, NULL"), "outbox.columns.updated_at=delivered_at" + deleting, [3]int64{2, 0, 0}},
		"schedule":           {timed("send_at DATETIME, sent BOOL", "@0, @-9, 0"), "outbox.columns.next_retry_at=send_at", [3]int64{1, 0, 0}},
	})
}

func TestSharedTablesAskWhichRowsAreForKafka(t *testing.T) {
	requireQuestions(t, map[string]question{
		"brokers":        {outboxWith("broker TEXT, sent BOOL", "'kafka', 0", "'sns', 0"), `outbox.where={"broker":[kafka]}`, [3]int64{1, 0, 1}},
		"all of them":    {outboxWith("queue_name TEXT, sent BOOL", "'a', 0", "'b', 0"), "--ignore-column=queue_name", [3]int64{2, 0, 0}},
		"another broker": {outboxWith("broker TEXT, sent BOOL", "'rabbitmq', 0"), "--ignore-column=broker", [3]int64{1, 0, 0}},
		"allowed values": {outboxWith("sink TEXT CHECK (sink IN ('kafka', 'sqs')), sent BOOL"), `outbox.where={"sink":[kafka]}`, [3]int64{}},
		"unknown name":   {outboxWith("via TEXT, deleted BOOL, sent BOOL", "'KAFKA', 0, 0", "'KAFKA', 1, 0", "'email', 0, 0"), `outbox.where={"via":[KAFKA]}`, [3]int64{1, 0, 2}},
		"addresses":      {outboxWith("destination TEXT, sent BOOL", "'kafka://b/orders', 0", "'https://x/hook', 0"), `outbox.where={"destination":["kafka://b/orders"]}`, [3]int64{1, 0, 1}},
	})
}

// series is SQL that adds n rows to a table made by outboxWith.
func series(n int, values string) string {
	return fmt.Sprintf("WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < %d) INSERT INTO outbox SELECT NULL, '{}', %s FROM s;", n, values)
}

const capTable = `CREATE TABLE outbox (Id BIGINT PRIMARY KEY, Version TEXT, Name TEXT, Content TEXT, Added DATETIME, ExpiresAt DATETIME, StatusName TEXT);`

func TestOldRowsThatLookPendingNeedConfirming(t *testing.T) {
	const confirm = "--confirm-pending"
	requireQuestions(t, map[string]question{
		"never marked":       {timed("processed BOOL", "@1900, 0", "@0, 0"), confirm, [3]int64{2, 0, 0}},
		"another reader":     {timed("processed BOOL", "@0, 0") + "CREATE TABLE meta (last_id INT)", confirm, [3]int64{1, 0, 0}},
		"flag added later":   {outboxWith("published BOOL", "NULL", "1", "0"), "outbox.states.new=0", [3]int64{1, 1, 1}},
		"time added later":   {outboxWith("sent_at DATETIME", "NULL", "NULL", "@1", "NULL"), confirm, [3]int64{3, 1, 0}},
		"passed over":        {outboxWith("sent BOOL", "1", "0") + series(passedRows, "1"), confirm, [3]int64{1, passedRows + 1, 0}},
		"many without times": {outboxWith("sent BOOL") + series(backlogRows, "0"), confirm, [3]int64{backlogRows, 0, 0}},
		"given up":           {timed("failed_at DATETIME, sent_at DATETIME", "@900, @900, NULL", "@0, NULL, NULL"), `outbox.where={"failed_at":[null]}`, [3]int64{1, 0, 1}},
		"abandoned claim":    {timed("status TEXT", "@900, 'SENDING'", "@3, 'SENT'", "@0, 'NEW'"), "outbox.states.sending=-", [3]int64{1, 1, 1}},
		"due time default":   {timed("next_retry_at DATETIME, sent BOOL", "@900, @0, 0", "@0, @0, 1"), confirm, [3]int64{1, 1, 0}},
		"dead row in the way": {timed("msg_key TEXT, status TEXT", "@900, 'a', 'FAILED'", "@3, 'a', 'SENT'", "@0, 'a', 'NEW'"),
			"outbox.states.dead=-", [3]int64{1, 1, 1}},
		"preset": {capTable + `INSERT INTO outbox VALUES (1, 'v1', 't', '{}', @900, NULL, 'Failed'), (2, 'v1', 't', '{}', @0, NULL, 'Scheduled')`,
			"outbox.states.new=Scheduled", [3]int64{1, 0, 1}},
	})
}

func TestPrintedUpdateMarksOnlyTheOldRows(t *testing.T) {
	t.Parallel()
	table := dated(timed("available_at DATETIME, sent_at DATETIME", "@950, @-9, NULL", "@900, @900, NULL", "@3, @3, @3", "@2, @2, NULL"))
	_, err := fromSQL(t, "outbox", table, "topic=orders")
	require.ErrorContains(t, err, "UPDATE ")
	result, err := fromSQL(t, "outbox", table+regexp.MustCompile(`UPDATE [^;]*`).FindString(err.Error()), "topic=orders")
	require.NoError(t, err)
	require.Equal(t, []int64{2, 2}, []int64{result.Pending, result.Sent})
}

func TestNoUpdateIsAdvisedWhileRowsMayBeAnotherSystems(t *testing.T) {
	t.Parallel()
	_, err := fromSQL(t, "outbox", dated(timed("broker TEXT, sent BOOL", "@900, 'sns', 0", "@0, 'kafka', 0")), "topic=orders")
	require.ErrorContains(t, err, "broker")
	require.NotContains(t, err.Error(), "UPDATE")
}

func TestPlainTablesWithHistoryAskNothing(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		sql    string
		counts [3]int64
	}{
		"every state":       {timed("msg_key TEXT, status TEXT", "@1900, 'a', 'SENT'", "@900, 'z', 'FAILED'", "@800, 'a', 'CANCELLED'", "@3, 'a', 'NEW'", "@0, 'a', 'NEW'"), [3]int64{2, 1, 2}},
		"entity column":     {timed("order_id INT, status TEXT", "@900, 1, 'SENT'", "@0, 1, 'NEW'"), [3]int64{1, 1, 0}},
		"default status":    {timed("order_id INT, status TEXT DEFAULT 'PENDING'", "@900, 1, 'COMPLETED'", "@0, 1, 'PENDING'"), [3]int64{1, 1, 0}},
		"payload status":    {timed("status TEXT", "@9, 'SENT'", "@0, 'PENDING'") + `UPDATE outbox SET payload = '{"status":"PENDING"}'`, [3]int64{1, 1, 0}},
		"scheduled":         {timed("available_at DATETIME, sent BOOL", "@90, @-9, 0", "@0, @0, 1"), [3]int64{1, 1, 0}},
		"unrelated table":   {timed("sent BOOL", "@9, 1", "@0, 0") + "CREATE TABLE checkpoints (n INT)", [3]int64{1, 1, 0}},
		"own helper tables": {timed("sent BOOL", "@0, 0") + "CREATE TABLE postrider_schema (n); CREATE TABLE outbox_cursor (n); CREATE TABLE inbox_watermarks (n)", [3]int64{1, 0, 0}},
		"topic names":       {timed("topic TEXT, source TEXT, sent BOOL", "@0, 'webhooks', 'http', 0", "@0, 'email', 'grpc', 0"), [3]int64{2, 0, 0}},
		"flag layout":       {timed("status TINYINT(1), try_count INT, next_retry_time DATETIME", "@9, 1, 0, @9", "@0, 0, 0, @0"), [3]int64{1, 1, 0}},
		"acknowledged":      {timed("delivered_at DATETIME", "@9, '9999-12-31 23:59:59'", "@0, NULL"), [3]int64{1, 1, 0}},
	} {
		result, err := fromSQL(t, "outbox", dated(c.sql), "topic=orders")
		require.NoError(t, err, name)
		require.Equal(t, c.counts, [3]int64{result.Pending, result.Sent, result.Other}, name)
	}
}

func TestMarkerInTheKeyStaysOutOfTheEventID(t *testing.T) {
	t.Parallel()
	result, err := fromSQL(t, "outbox", "CREATE TABLE outbox (id INT NOT NULL, published BOOL NOT NULL, payload TEXT, PRIMARY KEY (id, published))",
		"topic=orders", "outbox.order_by=id")
	require.NoError(t, err)
	outbox := load(t, result.YAML).Outbox
	require.Equal(t, []string{"id, published", "id", "id"}, []string{outbox.Columns.ID, outbox.Columns.EventID, outbox.OrderBy})
}

func TestStoredValuesStayText(t *testing.T) {
	t.Parallel()
	table := outboxWith("broker TEXT, sent BOOL", "'kafka''; --$(x)', 0", "'sns' || char(10) || 'add --set x', 0")
	_, err := fromSQL(t, "outbox", table, "topic=orders")
	require.ErrorContains(t, err, `--set 'outbox.where={broker: ["kafka'\''; --$(x)"]}'`)
	require.NotContains(t, err.Error(), "\n")
	result, err := fromSQL(t, "outbox", table, "topic=orders", `outbox.where={broker: ["kafka'; --$(x)"]}`)
	require.NoError(t, err)
	require.EqualValues(t, 1, result.Pending)
}
