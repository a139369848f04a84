package infer

import (
	"database/sql"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
)

// fromSQL runs the statements on a new SQLite database and infers a mapping for the named table.
func fromSQL(t *testing.T, name, statements string, settings ...string) (*Result, error) {
	t.Helper()
	db, err := sql.Open("sqlite", filepath.Join(t.TempDir(), "shop.db")+"?_pragma=synchronous(off)")
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	_, err = db.ExecContext(t.Context(), statements)
	require.NoError(t, err)
	options := config.Options{Incomplete: true}
	var answers Answers
	for _, s := range settings {
		switch key, value, _ := strings.Cut(s, "="); key {
		case "--confirm-pending":
			answers.ConfirmPending = true
		case "--ignore-column":
			answers.IgnoreColumns = append(answers.IgnoreColumns, value)
		default:
			options.Flags = append(options.Flags, config.Flag{Name: "--set " + key, Key: key, Value: value})
		}
	}
	given, err := config.Load(options)
	require.NoError(t, err)
	return FromTable(t.Context(), db, outbox.SQLite, name, given, answers)
}

// outboxWith returns SQL for a table with an id, a payload and the columns, and one row for each list of values.
func outboxWith(columns string, rows ...string) string {
	statements := "CREATE TABLE outbox (id INTEGER PRIMARY KEY AUTOINCREMENT, payload TEXT, " + columns + ");"
	for _, row := range rows {
		statements += "INSERT INTO outbox VALUES (NULL, '{}', " + row + ");"
	}
	return statements
}

func load(t *testing.T, text string) *config.Loaded {
	t.Helper()
	cfg, err := config.Load(config.Options{File: "-", Stdin: strings.NewReader(text)})
	require.NoError(t, err, text)
	return cfg
}

const someTime = "'2025-03-01 08:00:00'"

func TestAmbiguityNamesTheKeyThatSettlesIt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		sql, answers  string
		pending, sent int64
	}{
		"three codes":              {outboxWith("status INT DEFAULT 0", "2", "1", "0"), "outbox.states.new=0 outbox.states.sent=2", 1, 1},
		"two codes of mixed age":   {outboxWith("status INT", "1", "0", "1", "0"), "outbox.states.new=1 outbox.states.sent=0", 2, 2},
		"no code for sent":         {outboxWith("status INT DEFAULT 0", "0"), "outbox.states.sent=9", 1, 0},
		"empty without a default":  {outboxWith("status TEXT"), "outbox.states.new=A outbox.states.sent=B", 0, 0},
		"unknown word":             {outboxWith("status TEXT", "'SENT'", "'HELD'", "'NEW'"), "outbox.states.new=NEW,HELD", 2, 1},
		"NULL status":              {outboxWith("status TEXT", "'SENT'", "NULL", "'NEW'"), "outbox.states.new=NEW,NULL", 2, 1},
		"published but unfinished": {outboxWith("status TEXT, done_at DATETIME", "'DONE', "+someTime, "'PUBLISHED', NULL"), "outbox.states.new=PUBLISHED", 1, 1},
		"status against time":      {outboxWith("status TEXT, sent_at DATETIME", "'NEW', "+someTime, "'NEW', NULL"), "outbox.columns.status=-", 1, 1},
		"status against flag":      {outboxWith("status TEXT, sent BOOL", "'NEW', 1", "'NEW', 0"), "outbox.columns.status=sent", 1, 1},
		"two sent times":           {outboxWith("sent_at DATETIME, processed_at DATETIME", "NULL, "+someTime, "NULL, NULL"), "outbox.columns.sent_at=processed_at", 1, 1},
		"time in every row":        {outboxWith("published_at DATETIME", someTime), "outbox.columns.sent_at=published_at", 0, 1},
		"drained NOT NULL time":    {outboxWith("created_at DATETIME, sent_at DATETIME NOT NULL", someTime+", "+someTime), "outbox.columns.sent_at=sent_at", 0, 1},
		"unknown time":             {outboxWith("versendet_am DATETIME", someTime, "NULL"), "outbox.columns.sent_at=versendet_am", 1, 1},
		"unknown flag":             {outboxWith("enviado BOOL DEFAULT FALSE", "1", "0"), "outbox.columns.status=enviado", 1, 1},
		"unknown status":           {outboxWith("estado TEXT", "'ENVIADO'", "'PENDIENTE'", "'PENDIENTE'"), "relay.after_send=delete", 3, 0},
		"offset as the marker":     {outboxWith("kafka_offset INT", "1234", "NULL"), "relay.after_send=delete", 2, 0},
		"months of rows":           {outboxWith("created_at DATETIME", "'2024-11-01 08:00:00'", someTime), "relay.after_send=delete", 2, 0},
		"another reader":           {outboxWith("type TEXT", "'a'") + "CREATE TABLE outbox_offsets (n INT)", "relay.after_send=delete", 1, 0},
		"two payloads":             {outboxWith("body TEXT, sent BOOL", "'{}', 0"), "outbox.columns.payload=body", 1, 0},
		"two keys":                 {outboxWith("buyer_id INT, seller_id INT, sent BOOL", "1, 2, 0"), "outbox.columns.message_key=buyer_id", 1, 0},
		"two listeners":            {outboxWith("listener_id TEXT NOT NULL, sent BOOL", "'mail', 0", "'kafka', 0"), "outbox.where={\"listener_id\":[kafka]}", 1, 0},
		"no order":                 {"CREATE TABLE outbox (id TEXT PRIMARY KEY, payload TEXT, sent BOOL) WITHOUT ROWID", "outbox.order_by=none", 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			answers := append(strings.Fields(c.answers), "topic=orders")
			_, err := fromSQL(t, "outbox", c.sql)
			for _, answer := range answers {
				require.ErrorContains(t, err, answer[:strings.Index(answer, "=")+1])
			}
			result, err := fromSQL(t, "outbox", c.sql, answers...)
			require.NoError(t, err)
			require.Equal(t, []int64{c.pending, c.sent}, []int64{result.Pending, result.Sent}, result.YAML)
		})
	}
}

func TestEvidenceDecides(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		sql, line string
		counts    [3]int64
	}{
		"CHECK of an empty table": {outboxWith("state TEXT CHECK (state IN ('ready', 'done'))"), "sent: done", [3]int64{}},
		"partial index":           {outboxWith("raus DATETIME", someTime, "NULL") + "CREATE INDEX i ON outbox (id) WHERE raus IS NULL", "sent_at: raus", [3]int64{1, 1, 0}},
		"indexed failures":        {outboxWith("status TEXT", "'SENT'", "'FAILED'") + "CREATE INDEX i ON outbox (id) WHERE status IN ('NEW', 'FAILED')", "failed: FAILED", [3]int64{1, 1, 0}},
		"final failures":          {outboxWith("status TEXT", "'SENT'", "'FAILED'", "'NEW'"), "dead: FAILED", [3]int64{1, 1, 1}},
		"codes against times":     {outboxWith("status INT, sent_at DATETIME", "7, NULL", "3, "+someTime), `new: "7"`, [3]int64{1, 1, 0}},
		"letter flag":             {outboxWith("SENT_YN CHAR(1) DEFAULT 'N'", "'N'"), `sent: "Y"`, [3]int64{1, 0, 0}},
		"inverted flag":           {outboxWith("isPending BOOL", "0", "1", "1"), `new: "1"`, [3]int64{2, 1, 0}},
		"zero time":               {outboxWith("sent_at INT NOT NULL DEFAULT 0", "1740816000", "0"), "sent_at: sent_at", [3]int64{1, 1, 0}},
		"soft deletion":           {outboxWith("sent BOOL, deleted_at DATETIME", "0, "+someTime, "0, NULL"), "deleted_at: [null]", [3]int64{1, 0, 1}},
		"business status":         {outboxWith("order_status TEXT, sent_at DATETIME", "'COMPLETED', NULL", "'CREATED', NULL"), "not use: order_status", [3]int64{2, 0, 0}},
		"repeated event id":       {outboxWith("event_id TEXT, sent BOOL", "'a', 0", "'a', 0"), `event_id_prefix: "shop.outbox:"`, [3]int64{2, 0, 0}},
		"prefixed names":          {"CREATE TABLE outbox (obx_id INTEGER PRIMARY KEY, obx_body TEXT, obx_date_sent DATETIME)", "sent_at: obx_date_sent", [3]int64{}},
		"entity of the events":    {outboxWith("sent BOOL", "0") + `UPDATE outbox SET payload = '{"userId":1,"order id":2}'`, `payload$[\"order id\"]`, [3]int64{1, 0, 0}},
		"whole record":            {outboxWith("sent BOOL", "0") + `UPDATE outbox SET payload = '{"key":"a","headers":{},"value":{}}'`, "payload: payload$.value", [3]int64{1, 0, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			result, err := fromSQL(t, "OUTBOX", c.sql, "topic=orders")
			require.NoError(t, err)
			require.Contains(t, result.YAML, c.line)
			require.Equal(t, c.counts, [3]int64{result.Pending, result.Sent, result.Other})
			cfg := load(t, result.YAML)
			require.Equal(t, "mark", cfg.Relay.AfterSend)
			require.Zero(t, cfg.Retention.Sent+cfg.Retention.Dead)
		})
	}
}

func TestEventStoreIsNotTakenForAQueue(t *testing.T) {
	t.Parallel()
	_, err := fromSQL(t, "events", "CREATE TABLE events (position INTEGER PRIMARY KEY, stream_id TEXT, data JSON)", "topic=orders")
	require.ErrorContains(t, err, "relay.after_send")
}

func TestMisspelledNames(t *testing.T) {
	t.Parallel()
	_, err := fromSQL(t, "outbx", outboxWith("sent BOOL"))
	require.ErrorContains(t, err, "did you mean outbox?")
	_, err = fromSQL(t, "outbox", outboxWith("sent BOOL"), "outbox.columns.status=snt")
	require.ErrorContains(t, err, "has no column snt")
}

func TestGivenKeysAreCopiedWithoutSecrets(t *testing.T) {
	t.Parallel()
	result, err := fromSQL(t, "outbox", outboxWith("type TEXT, sent BOOL"), "topic=shop.${event_type}", "relay.batch=7", "relay.retry.schedule=[1s, 1m]",
		"routes=[{match: {event_type: a}, topic: b}]", "database.url=postgres://relay:hunter2@db/shop", "kafka.sasl.password=hunter2", "kafka.client.id=c")
	require.NoError(t, err)
	require.NotContains(t, result.YAML, "hunter2")
	require.Contains(t, result.YAML, "POSTRIDER_DATABASE_PASSWORD")
	cfg := load(t, result.YAML)
	require.Equal(t, "postgres://relay@db/shop", cfg.DatabaseURL())
	require.Equal(t, map[string]string{"client.id": "c"}, cfg.Kafka.Reveal())
	require.Equal(t, []any{"shop.${event_type}", 7, 2, "b"}, []any{cfg.Topic, cfg.Relay.Batch, len(cfg.Relay.Retry.Schedule), cfg.Routes[0].Topic})
}

func TestLegend(t *testing.T) {
	t.Parallel()
	for comment, want := range map[string]map[string]meaning{
		"状态：0-待发送，1-发送成功，2-发送失败": {"0": waiting, "1": sent, "2": failed},
		"0未发送 1发送中 2已发送 -1已死亡":   {"0": waiting, "1": claimed, "2": sent, "-1": dead},
		"pending=1, sent=2":             {"1": waiting, "2": sent},
		"Status (0: not sent, 1: sent)": {"0": waiting, "1": sent},
		"任务状态；create-创建、completed-完成、fail-失败":          {"create": waiting, "completed": confirmed, "fail": failed},
		"Whether it was sent: PENDING, DONE or FAILED": {"PENDING": waiting, "DONE": confirmed, "FAILED": failed},
	} {
		got := map[string]meaning{}
		for value, description := range legend(&column{kind: text, comment: comment}) {
			got[value] = meaningOf(description)
		}
		require.Equal(t, want, got, comment)
	}
}

func FuzzCatalogTextStaysText(f *testing.F) {
	for _, seed := range []string{"a\nrelay: {after_send: delete}", "${env:HOME}", "${env:", "$${env:A}${env:1}", `"a": #b`, "0-待发送\u2028", "CHECK (a IN ('b'))"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, s string) {
		legend(&column{kind: text, comment: s, initial: defaultValue(s), labels: comparedWith("", s, s)})
		value := "x" + strings.ToValidUTF8(s, "") + "x"
		in := inference{Result: Result{Table: s, Warnings: []string{s}, Settings: []Setting{{"record.content_type", value, s}}}}
		cfg := load(t, in.header()+in.body())
		require.Equal(t, value, cfg.Record.ContentType)
		require.Equal(t, "mark", cfg.Relay.AfterSend)
	})
}
