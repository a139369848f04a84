package metrics_test

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/observe/metrics"
)

var update = flag.Bool("update", false, "regenerate this package's table in docs/reference/metrics.md")

type emptyTable struct{}

func (emptyTable) Counts(context.Context, int) (event.Counts, error) { return event.Counts{}, nil }

func (emptyTable) SweepFound() int64 { return 0 }

func TestMetricsReference(t *testing.T) {
	m := metrics.New("v1", "abc", func() condition.Condition { return condition.Condition{Phase: condition.Running} })
	m.Watch(emptyTable{}, silence)
	m.Failed(nil, &event.Failure{}, event.StateDead)
	m.SetKafkaUp(true)
	m.RetentionRan(true)
	m.SetTableSize(0, true)
	m.SetRetainedLog(0, true)
	m.SetUnknownStatus(0)
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(m.Collector())
	families, err := registry.Gather()
	require.NoError(t, err)
	described := make(chan *prometheus.Desc, 1000)
	registry.Describe(described)
	require.Len(t, families, len(described), "give every metric a sample above")

	var table strings.Builder
	for _, f := range families {
		var labels []string
		for _, l := range f.GetMetric()[0].GetLabel() {
			labels = append(labels, l.GetName())
		}
		fmt.Fprintf(&table, "| `%s` | %s | %s | %s |\n", f.GetName(), strings.ToLower(f.GetType().String()), strings.Join(labels, ", "), f.GetHelp())
	}
	const path = "../../../../docs/reference/metrics.md"
	page, err := os.ReadFile(path)
	require.NoError(t, err)
	rows := regexp.MustCompile("(?m)(^\\| `outbox_.*\n)+")
	if *update { // only the first table; relay/internal/run generates the next
		page = bytes.Replace(page, rows.Find(page), []byte(table.String()), 1)
		require.NoError(t, os.WriteFile(path, page, 0o644))
	}
	require.Equal(t, table.String(), string(rows.Find(page)), "run: go test ./relay/internal/observe/metrics -run MetricsReference -update")
}
