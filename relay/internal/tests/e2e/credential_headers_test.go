package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/tests/tier"
	"github.com/postrider/postrider/relay/internal/text/credential"
)

func TestCredentialHeaders_AreWithheldAndCounted(t *testing.T) {
	t.Parallel()
	for _, mode := range tier.Pick([]string{"claim: single"}, []string{"claim: single", "claim: rows", "claim: lanes", "source: tail", "source: tail, after_send: leave, snapshot: initial"}) {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onPostgres)
			r.dropSlotsAtEnd()
			r.ownTable()
			r.set("record.headers.allow", "[x-jwt]")
			p := r.start("run", "--set", "relay={"+mode+"}")
			for i := range 3 {
				r.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, headers)
					VALUES ($1, 'Order', 'k', 'Paid', '{"Authorization": "SECRET", "X-Auth-Token": "SECRET", "X-Jwt": "SECRET", "x-page-token": "north"}')`, fmt.Sprint("e", i))
				p.awaitMetric(fmt.Sprint("outbox_publish_success_total ", i+1))
			}
			p.awaitMetric(`outbox_credential_headers_total\{denied="true"\} 6`)
			p.awaitMetric(`outbox_credential_headers_total\{denied="false"\} 3`)
			require.Zero(t, p.stop())
			require.NotContains(t, p.stderr.String(), "x-page-token")
			require.NotContains(t, p.stderr.String(), "SECRET")
			record := r.records()[0]
			require.Equal(t, "SECRET", header(record, "X-Jwt"))
			require.Equal(t, "north", header(record, "x-page-token"))
			require.Empty(t, header(record, "Authorization"))
			require.Empty(t, header(record, "X-Auth-Token"))
		})
	}
}

func TestCredentialHeaders_EveryConfigInitDeniesThem(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	connector, err := filepath.Abs("../../adopt/debezium/testdata/orders.json")
	require.NoError(t, err)
	for _, form := range []string{"--preset=cap", "--from-table=outbox_events", "--from-debezium=" + connector} {
		text := strings.ReplaceAll(r.ok("config", "init", form), "${env:", "${")
		cfg, err := config.Load(config.Options{File: "-", Stdin: strings.NewReader(text), Incomplete: true})
		require.NoError(t, err, form)
		require.Equal(t, credential.Patterns, cfg.Record.Headers.Deny, form)
	}
}
