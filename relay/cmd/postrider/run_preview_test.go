package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/ops/preview"
)

// dryRun configures no Kafka.
func (d *desk) dryRun(t *testing.T, wantCode int, args ...string) string {
	t.Helper()
	var stdout, stderr bytes.Buffer
	code := run(t.Context(), append([]string{"run", "--dry-run", "--database-url", d.url}, args...), strings.NewReader(""), &stdout, &stderr)
	require.Equal(t, wantCode, code, stderr.String())
	require.NotContains(t, stdout.String()+stderr.String(), "secret")
	return stdout.String()
}

func (d *desk) dryRunReport(t *testing.T, wantCode int, args ...string) (r preview.Report) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte(d.dryRun(t, wantCode, append(args, "-o", "json")...)), &r))
	return r
}

// updatedEvents writes the events e-0, e-1, ... of one key, and applies one SET list to each.
func updatedEvents(t *testing.T, sets ...string) *desk {
	t.Helper()
	d := newDesk(t)
	for n, set := range sets {
		e := order(n, "orders")
		e.AggregateID = "k"
		if d.write(t, e); set != "" {
			_, err := d.db.ExecContext(t.Context(), "UPDATE outbox_events SET "+set+" WHERE event_id = ?", e.ID)
			require.NoError(t, err)
		}
	}
	return d
}

func TestDryRunPredictsOutcomes(t *testing.T) {
	t.Parallel()
	const later = "next_retry_at = '2999-01-01T00:00:00.000Z'"
	for _, c := range []struct{ name, first, setting, want, code string }{
		{"sent", "status = 'SENT'", "", "[send send]", ""},
		{"scheduled", later, "", "[wait send send]", ""},
		{"retry due", "status = 'FAILED'", "", "[send send send]", ""},
		{"retry later", "status = 'FAILED', " + later, "", "[wait wait send]", ""},
		{"claimed", "status = 'SENDING'", "", "[wait wait send]", ""},
		{"claim expired", "status = 'SENDING', updated_at = '2020-01-01T00:00:00.000Z'", "", "[send send send]", ""},
		{"dead", "status = 'DEAD'", "", "[hold send]", ""},
		{"dead and skipped", "status = 'DEAD'", "relay.retry.on_dead=skip", "[send send]", ""},
		{"discarded", "status = 'DEAD', last_error = 'discarded: old'", "", "[send send]", ""},
		{"bad topic", "topic = 'a b'", "", "[reject hold send]", "INVALID_TOPIC_EXCEPTION"},
		{"bad topic and skipped", "topic = 'a b'", "relay.retry.on_dead=skip", "[reject send send]", "INVALID_TOPIC_EXCEPTION"},
		{"bad headers", `headers = '["secret"]'`, "", "[reject hold send]", "ROW_MALFORMED"},
		{"not JSON", "payload = 'secret'", "record.envelope=json", "[reject hold send]", "PAYLOAD_NOT_JSON"},
		{"too large", "payload = zeroblob(5000)", "kafka.max.request.size=4096", "[reject hold send]", "MESSAGE_TOO_LARGE"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var args []string
			if c.setting != "" {
				args = []string{"--set", c.setting}
			}
			exit := exitDone
			if c.code != "" {
				exit = exitFindings
			}
			r := updatedEvents(t, c.first, "", "message_key = 'other'").dryRunReport(t, exit, args...)
			var outcomes []preview.Outcome
			for _, e := range r.Events {
				outcomes = append(outcomes, e.Outcome)
			}
			require.Equal(t, c.want, fmt.Sprint(outcomes))
			require.Equal(t, c.code, r.Events[0].Code)
		})
	}
}

func TestDryRunSummarizesMoreThanItLists(t *testing.T) {
	t.Parallel()
	d := updatedEvents(t, "payload = zeroblob(3000000)", "payload = NULL", "topic = 'audit'", "topic = 'a b'")
	r := d.dryRunReport(t, exitFindings, "--limit=1", "--scan=4")
	require.True(t, r.Complete)
	require.Len(t, r.Events, 1)
	require.Equal(t, preview.Totals{Pending: 4, Send: 3, Reject: 1}, r.Totals)
	require.Equal(t, "e-3", r.Rejected[0].EventID)
	require.Len(t, r.Topics, 2)
	orders := r.Topics[1]
	require.Equal(t, []int{2, 1, r.Events[0].Bytes}, []int{orders.Events, orders.Tombstones, orders.MaxBytes})
	require.Contains(t, fmt.Sprint(diagnosis.Strings(r.Notes)), "max.message.bytes")

	out := d.dryRun(t, exitDone, "--limit=1", "--scan=3")
	require.Contains(t, out, "and 2 more")
	require.Contains(t, out, "3 pending: 3 to send. There are more")
}

func TestDryRunEscapesRowData(t *testing.T) {
	t.Parallel()
	d := updatedEvents(t, `message_key = char(27, 155, 8238), headers = '{"\u001b[2J": "secret"}'`,
		"event_id = char(27), topic = char(27)", "", "message_key = x'ff00'")
	for _, format := range []string{"table", "json"} {
		out := d.dryRun(t, exitFindings, "-o", format)
		require.False(t, strings.ContainsAny(out, "\x1b\u009b\u202e"), out)
		require.Contains(t, out, "[2J")
		require.Contains(t, out, `\xff00`)
	}
}

func TestDryRunNeitherChangesNorLocksASQLiteFile(t *testing.T) {
	t.Parallel()
	d := updatedEvents(t, "")
	d.db.SetMaxOpenConns(1)
	_, err := d.db.ExecContext(t.Context(), "PRAGMA journal_mode = DELETE")
	require.NoError(t, err)
	contents := func() []byte {
		data, err := os.ReadFile(strings.TrimPrefix(d.url, "sqlite:"))
		require.NoError(t, err)
		return data
	}
	before := contents()
	_, err = d.db.ExecContext(t.Context(), "BEGIN IMMEDIATE")
	require.NoError(t, err)
	require.Equal(t, 1, d.dryRunReport(t, exitDone).Totals.Send)
	require.True(t, bytes.Equal(before, contents()))
}

func TestPreviewFlagsNeverStartARelay(t *testing.T) {
	t.Parallel()
	d := updatedEvents(t, "")
	for _, args := range []string{"--limit=1", "--scan=1", "--dry-run --limit=0", "--dry-run --scan=1000001", "--dry-run -o yaml"} {
		code, _, errOut := d.do(t, strings.Fields("run "+args)...)
		require.Equal(t, exitUsage, code, errOut)
	}
	d.dryRun(t, exitDone, "--until-drained", "--bootstrap-servers", d.kafka)
	require.Equal(t, "NEW", d.list(t)[0].Status)
}
