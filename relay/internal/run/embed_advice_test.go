package run_test

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/app"
	"github.com/postrider/postrider/schema"
)

func TestEmbed_ReportsAFailedRunWithItsCommandUntilItIsFixed(t *testing.T) {
	t.Parallel()
	r, e := embedWith(t, map[string]string{"outbox.name": "passports", "outbox.table": "letters", "relay.lanes": "2", "kafka.client.id": "private"})
	const command = "postrider --set outbox.name=passports --set outbox.table=letters --set relay.lanes=2 schema apply"
	err := e.Run(t.Context())
	require.IsType(t, &diagnosis.Diagnosis{}, err)
	require.Contains(t, diagnosis.As(err).Fix.String(), command)
	require.ErrorIs(t, e.Ready(), err)
	require.Contains(t, ask(e.Handler(), "GET", "/").Body.String(), command)

	_, err = schema.Layout{OutboxTable: "letters"}.Apply(t.Context(), r.db, outbox.SQLite)
	require.NoError(t, err)
	runUntilReady(r, e)()
	require.EqualError(t, e.Ready(), "the relay is not running")
}

func TestEmbed_FailedRunHidesTheTokenFileFromClients(t *testing.T) {
	t.Parallel()
	file := tokenFile(t, viewerToken)
	_, e := embedWith(t, map[string]string{"http.auth.viewer_token_file": file})
	h := e.Handler()
	require.NoError(t, os.Remove(file))
	require.Error(t, e.Run(t.Context()))
	require.ErrorContains(t, e.Ready(), "token")
	require.NotContains(t, ask(h, "GET", "/readyz").Body.String(), "token")
}

func TestEmbed_CommandsNameTheFile(t *testing.T) {
	t.Parallel()
	r, file := newRig(t), filepath.Join(t.TempDir(), "my relay.yaml")
	r.kafka("")
	require.NoError(t, os.WriteFile(file, []byte("outbox: {name: shop, table: letters}"), 0o600))
	e, err := app.Embed(app.EmbedOptions{File: file, Settings: r.cfg, Logger: r.opts.Logger})
	require.NoError(t, err)
	require.ErrorContains(t, e.Run(t.Context()), "postrider -c '"+file+"' --set outbox.name=shop schema apply")
}

func TestEmbed_CommandsForAListLeaveOutSecretsAndOverriddenSettings(t *testing.T) {
	t.Parallel()
	for list, shown := range map[string]string{
		"[{outbox: {name: a, table: missing}}]":                              "'[{outbox: {name: a, table: missing}}]'",
		"[{outbox: {name: a, table: missing}, kafka: {client.id: private}}]": "OUTBOXES",
	} {
		r, e := embedWith(t, map[string]string{"outboxes": list, "outbox.table": "shared", "relay.lanes": "2"})
		runEmbedded(t, e)
		const failed = "outbox failed; the others continue"
		r.until("the outbox fails", func() bool { return len(r.lines(failed)) > 0 })
		require.Contains(t, r.lines(failed)[0]["error"], "postrider --set outboxes="+shown+" --set relay.lanes=2 --outbox a schema apply")
	}
}

func TestEmbed_ConsoleCommandsNameTheOutbox(t *testing.T) {
	t.Parallel()
	r, e := embedWith(t, map[string]string{"outbox.name": "shop",
		"http.auth.viewer_token_file": tokenFile(t, viewerToken), "http.auth.operator_token_file": tokenFile(t, operatorToken)})
	r.write(1)
	var id string
	require.NoError(t, r.db.QueryRowContext(t.Context(),
		`UPDATE outbox_events SET status = 'DEAD', last_error = '[permanent] TOO_LARGE: 2 MiB (then run postrider events retry EVENT_ID)' RETURNING event_id`).Scan(&id))
	runUntilReady(r, e)
	for _, c := range []struct{ path, token, command string }{
		{"/event?id=" + id, viewerToken, "events retry " + id},
		{"/api/v1/actions/retry?id=" + id, operatorToken, "events retry"},
		{"/audit", operatorToken, "schema apply --only audit"},
	} {
		page := ask(e.Handler(), "GET", c.path, "Authorization", "Bearer "+c.token)
		require.Equal(t, http.StatusOK, page.Code, c.path)
		require.Contains(t, page.Body.String(), "postrider --set outbox.name=shop "+c.command)
	}
}
