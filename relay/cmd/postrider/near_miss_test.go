package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

func TestNearMissesAreRejectedByTheDryRunAndMaskedWhenShown(t *testing.T) {
	t.Parallel()
	d := updatedEvents(t,
		`event_type = 'Paid', payload = '{"cardNumber":"secret","users":[{"pin":"secret"}],"n":1}'`,
		`event_type = 'PaidV2', payload = '{"card_number":"secret","n":1}'`,
		`event_type = 'Sent', payload = '{"card_number":"plain"}'`)
	const rule = "protect.rules=[{event_type: Paid, drop: [card_number, pin]"
	r := d.dryRunReport(t, 3, "--set", rule+"}]")
	require.Len(t, r.Rejected, 2)
	require.Equal(t, "PAYLOAD_NOT_PROTECTED", r.Rejected[0].Code)
	require.Contains(t, r.Rejected[0].Reason, "$.cardNumber")
	require.Contains(t, r.Rejected[1].Reason, `"PaidV2"`)
	require.Empty(t, d.dryRunReport(t, 0, "--set", rule+", exact: true}]").Rejected)

	for id, want := range map[string]string{
		"e-0": `{"cardNumber":"***","users":[{"pin":"***"}],"n":1}`, "e-1": `{"card_number":"***","n":1}`, "e-2": `{"card_number":"plain"}`,
	} {
		code, out, errOut := d.do(t, "events", "show", id, "--payload", "--set", rule+"}]")
		require.Zero(t, code, errOut)
		require.Contains(t, out, want)
	}
	_, out, _ := d.do(t, "events", "show", "e-0", "--payload", "--set", rule+", exact: true}]")
	require.Contains(t, out, `"cardNumber":"secret"`)
}

func TestDryRunNamesUnusedSchemasAndMisspelledKeywords(t *testing.T) {
	t.Parallel()
	d, dir := updatedEvents(t, `event_type = 'OrderPlaced'`, `event_type = 'OrderPaid'`, `event_type = 'UserUpdated'`), t.TempDir()
	for name, text := range map[string]string{"order-placed.json": `{}`, "OrderPaid.json": `{"requried":["a"]}`, "UserCreated.json": `{}`} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	const keyword = `catalog.dir: OrderPaid.json: "requried" is not a keyword, so it is ignored; did you mean "required"?`
	r := d.dryRunReport(t, 0, "--set", "catalog.dir="+dir)
	require.Equal(t, []string{
		keyword,
		`catalog.dir: events of type "OrderPlaced" are not validated, because order-placed.json is for "order-placed"; name a schema exactly like the type`,
		`catalog.dir: no previewed event has the type of ["UserCreated.json" "order-placed.json"]; check the spelling`,
	}, diagnosis.Strings(r.Notes)[len(r.Notes)-3:])
	require.Equal(t, 3, strings.Count(strings.Join(diagnosis.Strings(r.Notes), "\n"), "catalog.dir"))

	code, _, errOut := d.do(t, "config", "validate", "--set", "catalog.dir="+dir, "--set", "kafka.bootstrap.servers=127.0.0.1:9092")
	require.Zero(t, code, errOut)
	require.Contains(t, errOut, keyword)
}
