package main

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/schema"
)

// desk is an outbox on SQLite and a Kafka in this process, driven by command lines.
type desk struct {
	db    *sql.DB
	url   string
	kafka string
}

func newDesk(t *testing.T) *desk {
	t.Helper()
	d := &desk{url: "sqlite:" + filepath.Join(t.TempDir(), "outbox.db")}
	db, err := store.OpenDatabase(t.Context(), d.url, store.CreateFile)
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	_, err = schema.Apply(t.Context(), db, outbox.SQLite)
	require.NoError(t, err)
	d.db = db
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "orders"))
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	d.kafka = cluster.ListenAddrs()[0]
	return d
}

func (d *desk) write(t *testing.T, evs ...outbox.Event) {
	t.Helper()
	tx, err := d.db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	require.NoError(t, outbox.New(outbox.SQLite, outbox.Options{}).Write(t.Context(), tx, evs...))
	require.NoError(t, tx.Commit())
}

// do runs one command line and returns what it printed.
func (d *desk) do(t *testing.T, args ...string) (code int, out, errOut string) {
	t.Helper()
	var stdout, stderr bytes.Buffer
	args = append([]string{"--set", "http.listen=127.0.0.1:0"}, append(args, "--database-url", d.url, "--bootstrap-servers", d.kafka, "--timeout", "30s")...)
	code = run(context.WithoutCancel(t.Context()), args, strings.NewReader(""), &stdout, &stderr)
	return code, stdout.String(), stderr.String()
}

func (d *desk) list(t *testing.T, args ...string) []ops.Event {
	t.Helper()
	code, out, errOut := d.do(t, append([]string{"events", "list", "-o", "json"}, args...)...)
	require.Zero(t, code, errOut)
	var docs []ops.Event
	require.NoError(t, json.Unmarshal([]byte(out), &docs))
	return docs
}

func order(n int, topic string) outbox.Event {
	return outbox.Event{ID: fmt.Sprintf("e-%d", n), AggregateType: "Order", AggregateID: fmt.Sprintf("ORD-%d", n%2),
		Type: "OrderCreated", Topic: topic, Payload: []byte(`{"card":"4111-secret"}`)}
}

// TestRun_UntilDrained relays a table and ends with 0, the rows SENT with their receipts.
func TestRun_UntilDrained(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	for n := range 5 {
		d.write(t, order(n, "orders"))
	}
	code, out, errOut := d.do(t, "run", "--until-drained")
	require.Zero(t, code, errOut)
	require.Empty(t, out, "data only on stdout")
	require.NotContains(t, errOut, "4111-secret")
	docs := d.list(t)
	require.Len(t, docs, 5)
	for _, doc := range docs {
		require.Equal(t, "SENT", doc.Status)
		require.Equal(t, "orders", *doc.KafkaTopic)
		require.NotNil(t, doc.KafkaOffset)
		require.NotNil(t, doc.SentAt)
	}
	code, out, _ = d.do(t, "status", "-o", "json")
	require.Zero(t, code)
	var doc ops.Status
	require.NoError(t, json.Unmarshal([]byte(out), &doc))
	require.Zero(t, doc.Outbox.New.Value)
	require.True(t, doc.Outbox.New.Exact)
	require.Empty(t, doc.Relays)
}

// TestEvents_DeadEventIsExplainedAndRepaired walks the operator's road: a dead event holds its key, is
// listed with its reason, shown, retried or discarded, and the key goes on.
func TestEvents_DeadEventIsExplainedAndRepaired(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	d.write(t, order(2, "orders"))
	// The writer refuses such a name, another language's INSERT would not.
	_, err := d.db.ExecContext(t.Context(), `INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, topic, payload)
		VALUES ('bad', 'Order', 'ORD-0', 'OrderCreated', 'no such topic!', '{}')`)
	require.NoError(t, err)
	d.write(t, order(4, "orders"), order(3, "orders"))
	code, _, errOut := d.do(t, "run", "--until-drained")
	require.Zero(t, code, errOut)

	dead := d.list(t, "--status", "DEAD")
	require.Len(t, dead, 1)
	require.Equal(t, "bad", dead[0].EventID)
	require.Contains(t, *dead[0].LastError, "INVALID_TOPIC_EXCEPTION")
	require.Equal(t, "e-4", d.list(t, "--status", "NEW")[0].EventID, "the key waits behind its dead event")
	require.Len(t, d.list(t, "--status", "SENT"), 2, "other keys pass")

	code, out, _ := d.do(t, "events", "list", "--status", "DEAD")
	require.Zero(t, code)
	require.Contains(t, out, "'_' and '-'\n", "a pipe gets the whole cause")
	require.Greater(t, len(*dead[0].LastError), 100)
	code, out, _ = d.do(t, "events", "show", "bad")
	require.Zero(t, code)
	require.Contains(t, out, "last error")
	require.Contains(t, out, "events retry bad --to-topic NAME\n", "no route would override the row's topic")
	require.NotContains(t, out, "{}", "a payload is shown only on demand")
	code, _, errOut = d.do(t, "events", "show", "nobody")
	require.Equal(t, exitNotFound, code)
	require.Contains(t, errOut, "event nobody: not found")
	_, _, errOut = d.do(t, "events", "show", "1")
	require.Regexp(t, "event 1: not found\n  use the EVENT ID column of postrider .*events list, not ROW", errOut)

	code, _, errOut = d.do(t, "events", "discard", "--status", "DEAD", "--reason", "a test")
	require.Equal(t, exitUsage, code)
	require.Contains(t, errOut, "discard 1 event: confirmation required, but stdin is not a terminal\n  add --dry-run to preview\n  add --yes")
	code, out, _ = d.do(t, "events", "discard", "--status", "DEAD", "--reason", "a test", "--dry-run")
	require.Zero(t, code)
	require.Contains(t, out, "1 would be discarded")
	code, out, _ = d.do(t, "events", "discard", "bad", "--reason", "a test")
	require.Zero(t, code)
	require.Contains(t, out, "1 discarded, 0 skipped")
	code, out, errOut = d.do(t, "events", "discard", "bad", "e-2", "ghost", "--reason", "a test")
	require.Equal(t, exitConflict, code, "a named event that was left alone is no success")
	require.Contains(t, out, "0 discarded, 2 skipped")
	require.Contains(t, errOut, "postrider: event bad: skipped because it is DEAD (discarded)\n  discard applies to DEAD events, and to SENDING events whose claim has expired or scheduled events that are not due yet\n"+
		"postrider: event e-2: skipped because it is SENT\n  discard applies to DEAD events, and to SENDING events whose claim has expired or scheduled events that are not due yet\n"+
		"postrider: event ghost: not found\n  check the id with postrider ")
	code, out, _ = d.do(t, "events", "retry", "--status", "DEAD", "--yes")
	require.Zero(t, code)
	require.Contains(t, out, "0 retried, 0 skipped", "what a person gave up comes back only by name")

	code, _, errOut = d.do(t, "run", "--until-drained")
	require.Zero(t, code, errOut)
	require.Len(t, d.list(t, "--status", "SENT"), 3)
	require.Empty(t, d.list(t, "--status", "DEAD"), "nothing waits for a person any more")
	code, out, _ = d.do(t, "status")
	require.Zero(t, code)
	require.Regexp(t, `dead +0 `, out)
	code, out, _ = d.do(t, "events", "list", "--status", "discarded")
	require.Zero(t, code)
	require.Contains(t, out, "DEAD (discarded)")
	require.Contains(t, out, "discarded: a test")
}

// TestEvents_DiscardWithoutLastErrorDeletes: what cannot be kept as discarded goes only on a yes, and the log
// says what went.
func TestEvents_DiscardWithoutLastErrorDeletes(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	d.write(t, order(1, "orders"), order(2, "orders"))
	_, err := d.db.ExecContext(t.Context(), `UPDATE outbox_events SET status = 'DEAD', next_retry_at = created_at WHERE event_id = 'e-1'`)
	require.NoError(t, err)
	mapped := func(args ...string) []string {
		return append(args, "--set", "outbox.preset=article-postgres", "--set", "outbox.columns.last_error=-")
	}
	code, out, errOut := d.do(t, mapped("events", "discard", "e-1", "--reason", "a test", "--dry-run")...)
	require.Zero(t, code, errOut)
	require.Contains(t, out, "1 would be deleted (the table has no last_error column to record a discard), 0 skipped")
	code, _, errOut = d.do(t, mapped("events", "discard", "e-1", "--reason", "a test")...)
	require.Equal(t, exitUsage, code)
	require.Contains(t, errOut, "delete 1 event (the table has no last_error column to record a discard): confirmation required, but stdin is not a terminal\n  add --dry-run to preview\n  add --yes")
	require.Len(t, d.list(t), 2)
	code, out, errOut = d.do(t, mapped("events", "discard", "e-1", "--reason", "a test", "--yes")...)
	require.Zero(t, code, errOut)
	require.Contains(t, out, "1 deleted (the table has no last_error column to record a discard)")
	require.Regexp(t, `"WARN","msg":"deleting event","event_id":"e-1","event_type":"OrderCreated","key":"ORD-1","topic":"orders"`, errOut)
	require.NotContains(t, errOut, "4111-secret")
	require.Len(t, d.list(t), 1)
}

// TestEvents_RetryTellsWhatItLeaves: a named event that other flags exclude is no success, and what is beyond --limit is said.
func TestEvents_RetryTellsWhatItLeaves(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	d.write(t, order(1, "orders"), order(2, "orders"), order(3, "orders"))
	d.kill(t)
	code, out, errOut := d.do(t, "events", "retry", "e-1", "e-2", "--key", "ORD-1")
	require.Equal(t, exitConflict, code)
	require.Contains(t, out, "1 retried")
	require.Equal(t, "postrider: event e-2: skipped because it does not match the filters\n  select it by id alone\n", errOut)
	code, out, errOut = d.do(t, "events", "retry", "--status", "DEAD", "--limit", "1", "--yes")
	require.Zero(t, code)
	require.Contains(t, out, "1 retried")
	require.Contains(t, errOut, "more events match than --limit 1")
	code, _, errOut = d.do(t, "events", "retry", "--status", "DEAD", "--limit", "1", "--yes")
	require.Zero(t, code)
	require.Empty(t, errOut)
	code, out, _ = d.do(t, "events", "retry", "--status", "DEAD")
	require.Zero(t, code, "nothing needs no yes")
	require.Contains(t, out, "0 retried")
}

// kill makes all events DEAD.
func (d *desk) kill(t *testing.T) {
	t.Helper()
	_, err := d.db.ExecContext(t.Context(), `UPDATE outbox_events SET status = 'DEAD', next_retry_at = created_at`)
	require.NoError(t, err)
}

func TestDiscard_ChangesOnlyConfirmedEvents(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	d.write(t, order(1, "orders"))
	d.kill(t)
	c := &cli{config: configFlags{databaseURL: d.url}, errOut: io.Discard}
	require.NoError(t, c.onStore(t.Context(), store.Repair, func(_ *store.Target, store store.Outbox) error {
		res, err := ops.Discard(t.Context(), store, event.Filter{}, "a test", ops.RepairOptions{Confirm: func(n int, _ bool) error {
			require.Equal(t, 1, n)
			d.write(t, order(2, "orders"))
			d.kill(t)
			return nil
		}})
		require.EqualValues(t, 1, res.Done)
		return err
	}))
	require.Equal(t, "e-2", d.list(t, "--status", "DEAD")[0].EventID)
}

func TestEvents_BadOutputFormatChangesNothing(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	d.write(t, order(1, "orders"))
	d.kill(t)
	code, _, _ := d.do(t, "events", "retry", "e-1", "-o", "yaml")
	require.Equal(t, exitUsage, code)
	require.Len(t, d.list(t, "--status", "DEAD", "--since", "7d"), 1)
}

// TestConfirm_EndsWithTheCommand: a signal or --timeout ends the question too.
func TestConfirm_EndsWithTheCommand(t *testing.T) {
	t.Parallel()
	ctx, stop := context.WithCancelCause(t.Context())
	stop(errSignal)
	var errOut bytes.Buffer
	c := &cli{in: terminal(t), errOut: &errOut}
	require.ErrorIs(t, c.confirm(ctx, "retry 3 events"), errSignal)
	require.Equal(t, "retry 3 events? [y/N] \n", errOut.String())
}

// TestBecause: a signal hides nothing of what went wrong while the command ended.
func TestBecause(t *testing.T) {
	t.Parallel()
	unsent := errors.New("5 records are not answered")
	require.Equal(t, unsent, because(t.Context(), unsent))
	ctx, stop := context.WithCancelCause(t.Context())
	stop(errSignal)
	require.NoError(t, because(ctx, nil))
	require.EqualError(t, because(ctx, unsent), "stopped by a signal: 5 records are not answered")
	waited := fmt.Errorf("wait for open transactions: %w", errSignal)
	require.Equal(t, waited, because(ctx, waited))
}

// terminal is one at which nobody types.
func terminal(t *testing.T) *os.File {
	t.Helper()
	f, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Skip("this system has no pseudo-terminals: " + err.Error())
	}
	t.Cleanup(func() { _ = f.Close() })
	return f
}

// TestTooSlow: what a database gave up for its time says what may hold it, whichever clock ended it.
func TestTooSlow(t *testing.T) {
	t.Parallel()
	for _, err := range []error{context.DeadlineExceeded, &pgconn.PgError{Code: "57014"}, &mysql.MySQLError{Number: 3024}, &mysql.MySQLError{Number: 1969}} {
		require.ErrorContains(t, tooSlow(fmt.Errorf("list events: %w", err)), "outbox table: query timed out")
	}
	require.NoError(t, tooSlow(nil))
	require.Equal(t, context.Canceled, tooSlow(context.Canceled))
}

// TestEvents_BadFlags names the flag, the reason and the next step, with exit code 2.
func TestEvents_BadFlags(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	for _, c := range []struct{ args, want string }{
		{"events retry", "no events selected"},
		{"events list --status GONE", "--status GONE: unknown state\n  use NEW, SENDING, SENT, FAILED, DEAD, DISCARDED"},
		{"events list --limit 0", "--limit: must be at least 1"},
		{"events discard x", "--reason: is required\n  say why"},
		{"events show", "needs an argument"},
		{"events retry --status DEAD --key= --yes", "--key: is empty\n  pass a value"},
		{"events retry --status= --type OrderCreated --yes", "--status: is empty"},
		{"events discard --status DEAD --since -24h --reason old --yes", "--since: not a time"},
		{"events discard --status DEAD --since= --reason old --yes", "--since: not a time"},
		{"events list --since 2999-01-01", "--since: is in the future"},
		{"inbox prune --group points --older-than 30d --topics=", "--topics: is empty"},
	} {
		code, _, errOut := d.do(t, strings.Fields(c.args)...)
		require.Equal(t, exitUsage, code, c.args)
		require.Contains(t, errOut, c.want, c.args)
	}
}

// TestRun_WaitsForKafkaAndSaysSo: a Kafka that does not answer is waited for, and --timeout names
// itself as the end.
func TestRun_WaitsForKafkaAndSaysSo(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	var stdout, stderr bytes.Buffer
	code := run(context.WithoutCancel(t.Context()), []string{"run", "--until-drained", "--database-url", d.url,
		"--bootstrap-servers", "127.0.0.1:1", "--set", "http.listen=127.0.0.1:0", "--timeout", "2s"}, strings.NewReader(""), &stdout, &stderr)
	require.Equal(t, exitFailed, code)
	require.Contains(t, stderr.String(), "waiting for Kafka")
	require.Contains(t, stderr.String(), "--timeout: timed out after 2s")
}

// TestLogger_Format: without a terminal the log is JSON unless told otherwise; a terminal gets text.
func TestLogger_Format(t *testing.T) {
	t.Parallel()
	screen := terminal(t)
	require.True(t, isTerminal(screen))
	for _, c := range []struct {
		format   string
		terminal bool
		json     bool
	}{
		{"auto", false, true}, {"auto", true, false}, {"json", true, true}, {"text", false, false},
	} {
		cfg := config.Default()
		cfg.Log.Format = c.format
		var buffer bytes.Buffer
		cli := &cli{errOut: &buffer}
		if c.terminal {
			cli.errOut = screen
		}
		_, isJSON := cli.logHandler(&cfg).(*slog.JSONHandler)
		require.Equal(t, c.json, isJSON, "%+v", c)
	}
}

// TestRun_WithoutHTTP: http.listen: off serves nothing, and a second relay on one address is told both ways out.
func TestRun_WithoutHTTP(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	d.write(t, order(1, "orders"))
	code, _, errOut := d.do(t, "run", "--until-drained", "--set", "http.listen=off")
	require.Zero(t, code, errOut)
	require.Contains(t, errOut, `"http":"off"`)
	code, out, errOut := d.do(t, "status", "--set", "http.listen=off")
	require.Zero(t, code, errOut)
	require.Contains(t, out, "not queried because http.listen is off")

	taken, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer taken.Close()
	code, _, errOut = d.do(t, "run", "--until-drained", "--set", "http.listen="+taken.Addr().String())
	require.Equal(t, exitConflict, code, errOut)
	require.Contains(t, errOut, "choose a free port with --set http.listen=127.0.0.1:8081, or disable HTTP with --set http.listen=off")
}
