package observe_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/observe"
)

var update = flag.Bool("update", false, "regenerate this package's table in docs/reference/metrics.md")

func TestMetricsReference(t *testing.T) {
	m := observe.NewMetrics()
	m.Hooks().Handled("points", "orders", "ok", 0)
	m.Hooks().DeadLettered("points", "orders", "permanent")
	m.Hooks().Blocked("points", "orders", 0)
	m.Hooks().Paused("points", "orders", false)
	observe.Join(m.Hooks()).Skipped("points", "orders", "OrderViewed")
	m.Hooks().Lag("points", "orders", 0, 0)
	m.Hooks().Running("points", func() bool { return true })
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(m)
	families, err := registry.Gather()
	require.NoError(t, err)
	described := make(chan *prometheus.Desc, 1000)
	registry.Describe(described)
	require.Len(t, families, len(described), "give every metric a sample above")

	var shared struct{ Metrics map[string][]string }
	cases, err := os.ReadFile("../../sdk/failure-cases.json")
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(cases, &shared))
	require.NotEmpty(t, shared.Metrics)

	var table strings.Builder
	for _, f := range families {
		var labels []string
		for _, l := range f.GetMetric()[0].GetLabel() {
			labels = append(labels, l.GetName())
		}
		if slices.Equal(labels, shared.Metrics[f.GetName()]) {
			delete(shared.Metrics, f.GetName())
		}
		fmt.Fprintf(&table, "| `%s` | %s | %s | %s |\n", f.GetName(), strings.ToLower(f.GetType().String()), strings.Join(labels, ", "), f.GetHelp())
	}
	require.Empty(t, shared.Metrics, "the other libraries have these metrics and labels")
	const path = "../../docs/reference/metrics.md"
	page, err := os.ReadFile(path)
	require.NoError(t, err)
	rows := regexp.MustCompile("(?m)(^\\| `inbox_.*\n)+")
	if *update {
		page = rows.ReplaceAllLiteral(page, []byte(table.String()))
		require.NoError(t, os.WriteFile(path, page, 0o644))
	}
	require.Equal(t, table.String(), string(rows.Find(page)), "run: go test ./inbox/observe -run MetricsReference -update")
}
