package run_test

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"runtime/metrics"
	"strings"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/app"
	"github.com/postrider/postrider/relay/internal/config"
)

func embed(t *testing.T, name string, registry prometheus.Registerer) (*rig, *app.Embedded) {
	r := newRig(t)
	r.kafka("")
	delete(r.cfg, "http.listen")
	r.cfg["outbox.name"] = name
	e, err := app.Embed(app.EmbedOptions{Settings: r.cfg, Logger: r.opts.Logger, Registerer: registry})
	require.NoError(t, err)
	return r, e
}

func runEmbedded(t *testing.T, e *app.Embedded) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- e.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(t, <-done)
	})
	t.Cleanup(stop)
	return stop
}

// byOutbox returns the values of a counter or gauge whose only label is the outbox.
func byOutbox(t *testing.T, registry prometheus.Gatherer, name string) map[string]float64 {
	families, err := registry.Gather()
	require.NoError(t, err)
	values := map[string]float64{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if f.GetName() == name {
				values[m.GetLabel()[0].GetValue()] = m.GetCounter().GetValue() + m.GetGauge().GetValue()
			}
		}
	}
	return values
}

func TestEmbed_TwoOutboxesShareARegistryAcrossRestarts(t *testing.T) {
	t.Parallel()
	registry := prometheus.NewPedanticRegistry()
	shop, shopRelay := embed(t, "shop", registry)
	billing, billingRelay := embed(t, "billing", registry)
	_, duplicate := embed(t, "shop", registry)
	for range 2 {
		shop.write(2)
		billing.write(3)
		shopRelay.Wake()
		shopRelay.Wake() // nothing is receiving yet
		stopShop, stopBilling := runEmbedded(t, shopRelay), runEmbedded(t, billingRelay)
		shop.until("both outboxes are counted", func() bool {
			sent := byOutbox(t, registry, "outbox_publish_success_total")
			return sent["shop"] == 2 && sent["billing"] == 3
		})
		require.ErrorContains(t, shopRelay.Run(t.Context()), "already running")
		require.ErrorContains(t, duplicate.Run(t.Context()), "its own outbox.name")
		shop.until("Kafka is probed", func() bool { return byOutbox(t, registry, "outbox_kafka_up")["shop"] == 1 })
		stopShop()
		require.Equal(t, map[string]float64{"billing": 3}, byOutbox(t, registry, "outbox_publish_success_total"))
		stopBilling()
	}
	require.Equal(t, 4, shop.count("SENT"))
}

func TestEmbed_MetricNameUsedByTheService(t *testing.T) {
	t.Parallel()
	registry := prometheus.NewRegistry()
	registry.MustRegister(prometheus.NewGauge(prometheus.GaugeOpts{Name: "outbox_pending_count"}))
	_, e := embed(t, "shop", registry)
	require.ErrorContains(t, e.Run(t.Context()), "WrapRegistererWithPrefix")
}

func TestEmbed_LeavesTheProcessAlone(t *testing.T) {
	t.Setenv("GOGC", "")
	t.Setenv("GOMEMLIMIT", "")
	t.Setenv("POSTRIDER_HTTP_LISTEN", "127.0.0.1:0")
	gcPercent := func() uint64 {
		sample := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		metrics.Read(sample)
		return sample[0].Value.Uint64()
	}
	before := gcPercent()
	r, e := embed(t, "shop", nil)
	r.write(1)
	runEmbedded(t, e)
	r.until("the event is sent", func() bool { return r.count("SENT") == 1 })
	require.Equal(t, before, gcPercent())
	require.Equal(t, config.Off, r.lines("postrider starting")[0]["http"])
	require.Empty(t, byOutbox(t, prometheus.DefaultGatherer, "outbox_database_up"))
}

func TestEmbed_SettingsOverrideTheFile(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.kafka("")
	file := filepath.Join(t.TempDir(), "postrider.yaml")
	require.NoError(t, os.WriteFile(file, []byte("outbox: {name: billing}\nhttp: {listen: \"off\"}\n"), 0o600))
	e, err := app.Embed(app.EmbedOptions{File: file, Settings: r.cfg, Logger: r.opts.Logger})
	require.NoError(t, err)
	runEmbedded(t, e)
	code, _ := r.get("/livez")
	require.Equal(t, http.StatusOK, code)
	require.Equal(t, "billing", r.lines("postrider starting")[0]["outbox"])
}

func TestEmbed_RejectsInvalidSettings(t *testing.T) {
	t.Parallel()
	for want, settings := range map[string]map[string]string{
		"database.url":            nil,
		"kafka.bootstrap.servers": {"database.url": "sqlite:shop.db"},
		"relay.poll_interval":     {"relay.pol_interval": "1s"},
		"relay.flows":             {"relay.flows": "0"},
		"kafka.acks":              {"kafka.acks": "0"},
		"schema_registry.": {"database.url": "sqlite:shop.db", "kafka.bootstrap.servers": "127.0.0.1:1",
			"schema_registry.url": "https://127.0.0.1:1", "schema_registry.ca_file": "missing.pem"},
	} {
		_, err := app.Embed(app.EmbedOptions{Settings: settings})
		require.ErrorAs(t, err, new(config.Problems))
		require.ErrorContains(t, err, want)
		t.Log(err)
	}
}

// An idle poller doubles its pause, so without Wake it needs about an hour for a hundred polls.
func TestEmbed_WakeCausesAPoll(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.kafka("")
	r.cfg["relay.poll_interval"] = "1m"
	e, err := app.Embed(app.EmbedOptions{Settings: r.cfg, Logger: r.opts.Logger})
	require.NoError(t, err)
	runEmbedded(t, e)
	polls := map[string]bool{}
	r.until("a hundred polls", func() bool {
		e.Wake()
		_, status := r.get("/api/v1/status")
		_, at, _ := strings.Cut(status, "last_poll")
		polls[at] = true
		return len(polls) > 100
	})
}

func TestEmbed_LanesGoToTheReplicaThatCallsWake(t *testing.T) {
	t.Parallel()
	idleMetrics, writerMetrics := prometheus.NewRegistry(), prometheus.NewRegistry()
	r, idle := embed(t, "shop", idleMetrics)
	runEmbedded(t, idle)
	r.until("the first replica has the lanes", func() bool { return byOutbox(t, idleMetrics, "outbox_lanes_owned")["shop"] == 16 })
	r.cfg["relay.name"] = "writer"
	writer, err := app.Embed(app.EmbedOptions{Settings: r.cfg, Logger: r.opts.Logger, Registerer: writerMetrics})
	require.NoError(t, err)
	runEmbedded(t, writer)
	r.until("the second has joined", func() bool { return byOutbox(t, writerMetrics, "outbox_rebalances_total")["shop"] > 0 })
	require.Zero(t, byOutbox(t, writerMetrics, "outbox_lanes_owned")["shop"])
	writer.Wake()
	r.until("the second has the lanes", func() bool { return byOutbox(t, writerMetrics, "outbox_lanes_owned")["shop"] == 16 })
}
