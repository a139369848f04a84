package deploy

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"
)

const (
	root  = "../../../.."
	guide = "docs/relay/deployment.md"
)

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, path))
	require.NoError(t, err)
	return string(text)
}

// captures returns the first group of every match.
func captures(pattern, text string) (found []string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, match[1])
	}
	return found
}

func promtool(t *testing.T, args ...string) {
	t.Helper()
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("promtool is not installed")
	}
	cmd := exec.CommandContext(t.Context(), "promtool", args...)
	cmd.Dir = filepath.Join(root, "deploy/prometheus")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
}

type rule struct {
	Alert, Record, Expr string
	Annotations         map[string]string
}

func rules(t *testing.T) (all []rule) {
	t.Helper()
	var file struct{ Groups []struct{ Rules []rule } }
	require.NoError(t, yaml.Unmarshal([]byte(read(t, "deploy/prometheus/alerts.yaml")), &file))
	for _, group := range file.Groups {
		all = append(all, group.Rules...)
	}
	require.NotEmpty(t, all)
	return all
}

func dashboardQueries(t *testing.T) (queries []string) {
	t.Helper()
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	require.NoError(t, json.Unmarshal([]byte(read(t, "deploy/grafana/postrider.json")), &dashboard))
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			queries = append(queries, strings.ReplaceAll(target.Expr, "$__rate_interval", "1m"))
		}
	}
	require.NotEmpty(t, queries)
	return queries
}

func TestDeploy_RulesPassTheirUnitTests(t *testing.T) {
	promtool(t, "check", "config", "prometheus.yml")
	promtool(t, "test", "rules", "alerts_test.yaml")
}

func TestDeploy_EveryAlertHasATestAndARunbookSection(t *testing.T) {
	var names []string
	for _, r := range rules(t) {
		if r.Record != "" {
			continue
		}
		names = append(names, r.Alert)
		require.Equal(t, "docs/runbook.md#"+strings.ToLower(r.Alert), r.Annotations["runbook"])
	}
	require.Equal(t, names, captures(`(?m)^## ((?:Outbox|Inbox).+)`, read(t, "docs/runbook.md")))
	require.Subset(t, captures(`alertname="(\w+)"`, read(t, "deploy/prometheus/alerts_test.yaml")), names)
}

func TestDeploy_AdviceNamesTheOutbox(t *testing.T) {
	for _, r := range rules(t) {
		want := strings.HasPrefix(r.Alert, "Outbox") && r.Alert != "OutboxDiscoveryProblems"
		got := strings.HasSuffix(r.Annotations["description"], "{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`")
		require.Equal(t, want, got, r.Alert)
	}
}

func TestDeploy_DashboardQueriesParse(t *testing.T) {
	lines := []string{"groups:", "- name: dashboard", "  rules:"}
	for i, query := range dashboardQueries(t) {
		lines = append(lines, fmt.Sprintf("  - {record: query%d, expr: %q}", i, query))
	}
	file := filepath.Join(t.TempDir(), "rules.yaml")
	require.NoError(t, os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o600))
	promtool(t, "check", "rules", file)
}

// The reference is generated from the collectors of both modules, and their tests keep it current.
func TestDeploy_QueriesUseRealMetricsAndLabels(t *testing.T) {
	labels := map[string][]string{"ALERTS": {"alertname", "alertstate", "namespace", "group"}}
	row := regexp.MustCompile("(?m)^\\| `(\\w+)` \\| (\\w+) \\|(.*?)\\|")
	for _, m := range row.FindAllStringSubmatch(read(t, "docs/reference/metrics.md"), -1) {
		labels[m[1]] = append(captures(`(\w+)`, m[3]), "namespace", "job", "instance", "outbox")
		if m[2] == "histogram" {
			labels[m[1]+"_bucket"] = append([]string{"le"}, labels[m[1]]...)
		}
	}
	queries := dashboardQueries(t)
	for _, r := range rules(t) {
		if r.Record != "" {
			labels[r.Record] = []string{"namespace", "job", "outbox"}
		}
		queries = append(queries, r.Expr)
	}
	var operands []string // Each side of these operators has its own labels.
	for _, query := range queries {
		operands = append(operands, regexp.MustCompile(`\nunless | group_left | or histogram_quantile`).Split(query, -1)...)
	}
	for _, query := range operands {
		used := captures(`(\w+)(?:=|!=|=~|!~)"`, query)
		for _, list := range captures(`\b(?:by|on|ignoring) \((.+?)\)`, query) {
			used = append(used, strings.Split(list, ", ")...)
		}
		metrics := captures(`\b((?:out|in)box[_:]\w+|ALERTS)`, query)
		require.NotEmpty(t, metrics, query)
		for i, label := range used { // Prometheus adds this prefix if the target has a label of the same name.
			used[i] = strings.TrimPrefix(label, "exported_")
		}
		for _, metric := range metrics {
			require.Contains(t, labels, metric, query)
			require.Subset(t, labels[metric], used, query)
		}
	}
}
