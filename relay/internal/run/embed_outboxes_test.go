package run_test

import (
	"fmt"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/app"
)

func TestEmbed_RunsAListAndWakesOneOutbox(t *testing.T) {
	t.Parallel()
	shop, _ := embed(t, "shop", nil)
	billing, _ := embed(t, "billing", nil)
	shop.cfg["relay.poll_interval"] = "1m"
	shop.cfg["outboxes"] = fmt.Sprintf("[{outbox.name: shop}, {outbox.name: billing, database.url: %q}, {outbox: {name: broken, table: missing}}]", billing.cfg["database.url"])
	registry := prometheus.NewPedanticRegistry()
	e, err := app.Embed(app.EmbedOptions{Settings: shop.cfg, Logger: shop.opts.Logger, Registerer: registry})
	require.NoError(t, err)
	for round := 1; round <= 2; round++ {
		stop := runEmbedded(t, e)
		shop.write(2)
		billing.write(3)
		shop.until("both outboxes are counted", func() bool {
			e.WakeOutbox("shop")
			e.WakeOutbox("billing")
			sent := byOutbox(t, registry, "outbox_publish_success_total")
			return sent["shop"] == 2 && sent["billing"] == 3 && byOutbox(t, registry, "outbox_failures_total")["broken"] > 0
		})
		stop()
		require.Empty(t, byOutbox(t, registry, "outbox_publish_success_total"))
		require.Equal(t, 3*round, billing.count("SENT"))
	}
}
