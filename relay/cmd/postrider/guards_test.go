package main

import (
	"bytes"
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
	"github.com/postrider/postrider/relay/internal/tests/testprocess"
)

func TestCommandsEndEvenIfTheirWorkIgnoresTheContext(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{{"config", "print", "-c", "-"}, {"run", "-c", "-"}, {"config", "init", "--from-debezium", "-"}} {
		synctest.Test(t, func(t *testing.T) {
			stdin, never := io.Pipe()
			defer never.Close()
			var stderr testprocess.Output
			began := time.Now()
			require.Equal(t, exitFailed, run(t.Context(), append(args, "--timeout", "3s"), stdin, io.Discard, &stderr))
			require.Contains(t, stderr.String(), "--timeout: timed out after 3s")
			require.Equal(t, 4*time.Second, time.Since(began))

			stdin, never = io.Pipe()
			defer never.Close()
			ctx, signal := context.WithCancelCause(t.Context())
			time.AfterFunc(time.Minute, func() { signal(errSignal) })
			require.Equal(t, exitFailed, run(ctx, args, stdin, io.Discard, &stderr))
			require.Contains(t, stderr.String(), "stopped by a signal")
		})
	}
	synctest.Test(t, func(t *testing.T) {
		_, stdout := io.Pipe() // nobody reads them
		_, stderr := io.Pipe()
		defer stdout.Close()
		defer stderr.Close()
		require.Equal(t, exitFailed, run(t.Context(), []string{"config", "print", "--timeout", "1s"}, nil, stdout, stderr))
	})
}

func TestShownHeadersAreMasked(t *testing.T) {
	t.Parallel()
	d := updatedEvents(t, `headers = '{"Authorization":"secret","x-partner-key":"secret","tenant":"eu"}'`)
	code, out, errOut := d.do(t, "events", "show", "e-0", "--payload", "-o", "json", "--set", "record.headers.deny=x-partner-*")
	require.Zero(t, code, errOut)
	require.Regexp(t, `"Authorization": "\*\*\*",\s*"tenant": "eu",\s*"x-partner-key": "\*\*\*"`, out)

	cfg := config.Default()
	cfg.Record.Headers.Deny = []string{"x-partner-*"}
	letter := deadletters.Full{Headers: []kgo.RecordHeader{
		{Key: "cookie", Value: []byte("secret")}, {Key: "x-partner-key", Value: []byte("secret")}, {Key: "tenant", Value: []byte("eu-west")}}}
	for _, format := range []string{"table", "json"} {
		var out bytes.Buffer
		require.NoError(t, (&cli{out: &out, format: format}).showLetter(&cfg, []deadletters.Full{letter}, ops.Chain{}, true))
		require.NotContains(t, out.String(), "secret")
		require.Contains(t, out.String(), "eu-west")
	}
}

func TestShownPayloadsFollowTheRelaysRules(t *testing.T) {
	t.Parallel()
	d := updatedEvents(t, `event_type = 'orderPaid', payload = '{"Pin":"secret"}'`)
	code, out, errOut := d.do(t, "events", "show", "e-0", "--payload", "--set", "protect.rules=[{event_type: 'OrderCreated, OrderPaid', drop: pin}]")
	require.Zero(t, code, errOut)
	require.Contains(t, out, `{"Pin":"***"}`)
}

func TestDryRunNamesRulesThatMatchNothing(t *testing.T) {
	t.Parallel()
	d := updatedEvents(t, `event_type = 'Paid', payload = '{"pin":1,"card":null}'`, `event_type = 'created', payload = '{"items":[{"note":1}]}'`)
	r := d.dryRunReport(t, 0, "--set", `protect.rules=[{event_type: "Paid, Created, Sent", drop: [pin, pasword, card], mask: ["items[*].note"]},
		{event_type: Refunded, drop: iban}, {event_type: "*", keep: [$, totl]}, {event_type: PAID, drop: pin}]`)
	require.Equal(t, []string{
		`no previewed event matches protect.rules for ["PAID" "Refunded" "Sent"]; check the spelling`,
		`protect.rules[0]: no previewed event has the fields ["pasword"]; check the spelling`,
		`protect.rules[2]: no previewed event has the fields ["totl"]; check the spelling`,
	}, diagnosis.Strings(r.Notes)[len(r.Notes)-3:])
}

func TestStatusDoesNotWaitForASilentKafka(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	silent, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0") // the kernel accepts connections
	require.NoError(t, err)
	defer silent.Close()
	status := func(more ...string) (int, string, string) {
		return postrider(t, append([]string{"status", "--database-url", d.url, "--bootstrap-servers", silent.Addr().String(), "--set", "http.listen=off"}, more...)...)
	}
	began := time.Now()
	code, out, errOut := status()
	require.Zero(t, code, errOut)
	require.Less(t, time.Since(began), time.Minute)
	require.Regexp(t, `lanes +unknown .*within 3s.*request.timeout.ms`, out, "the short timeout is the one that expired")

	began = time.Now()
	code, _, errOut = status("--set", "kafka.request.timeout.ms=4000")
	require.Zero(t, code, errOut)
	require.GreaterOrEqual(t, time.Since(began), 4*time.Second)
}

func TestSchemaPrintNeedsNoCredentials(t *testing.T) {
	t.Parallel()
	missing, file := filepath.Join(t.TempDir(), "not-mounted"), filepath.Join(t.TempDir(), "postrider.yaml")
	require.NoError(t, os.WriteFile(file, []byte("outbox.table: billing_outbox\ndatabase.password: ${env:DB_PASSWORD}\nkafka_properties_file: "+missing), 0o600))
	printSQL := func(environ ...string) (string, error) {
		var out bytes.Buffer
		root := newRoot(&cli{out: &out, errOut: io.Discard, environ: environ})
		root.SetArgs([]string{"schema", "print", "--dialect", "postgres"})
		err := root.ExecuteContext(t.Context())
		return out.String(), err
	}
	for _, name := range []string{"DATABASE_PASSWORD_FILE", "DATABASE_URL_FILE", "KAFKA_SASL_PASSWORD_FILE", "KAFKA_SSL_TRUSTSTORE_LOCATION", "CONFIG"} {
		sql, err := printSQL("POSTRIDER_" + name + "=" + missing)
		require.NoError(t, err, name)
		require.Contains(t, sql, "outbox_events", name)
	}
	sql, err := printSQL("POSTRIDER_CONFIG=" + file)
	require.NoError(t, err)
	require.Contains(t, sql, "billing_outbox")
	_, err = printSQL("POSTRIDER_OUTBOX_TABLE=a.b.c.d")
	require.ErrorContains(t, err, "outbox.table")
}

func TestConfigInitNamesTheFlagsThatItDoesNotCopy(t *testing.T) {
	t.Parallel()
	var stderr bytes.Buffer
	require.Zero(t, run(t.Context(), []string{"config", "init", "--database-url", "sqlite:shop.db", "--set", "topic=orders"}, nil, io.Discard, &stderr))
	require.Contains(t, stderr.String(), "--database-url is copied only with --from-table")
	require.Contains(t, stderr.String(), "--set is copied only with --from-table")
	require.NotContains(t, stderr.String(), "--bootstrap-servers")
}
