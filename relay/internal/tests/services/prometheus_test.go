package services

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testport"
)

// speedup divides the wait of every rule, so that the alerts keep their order.
const speedup = 12

var prometheusBinary = built("prometheus", "command -v prometheus", `ln -s "$(command -v prometheus)" "$OUT/prometheus"`)

// prometheus is a real server with the shipped rules.
type prometheus struct {
	*process
	dir string
}

func (w *world) shipped(path string) []byte {
	text, err := os.ReadFile(checkout + "/deploy/" + path)
	require.NoError(w.t, err)
	return text
}

func (w *world) startPrometheus(flags ...string) *prometheus {
	dir, address := w.t.TempDir(), testport.Reserve(w.t).String()
	rules := regexp.MustCompile(`(?m) for: \w+$`).ReplaceAllFunc(w.shipped("prometheus/alerts.yaml"), func(line []byte) []byte {
		wait, err := time.ParseDuration(strings.TrimPrefix(string(line), " for: "))
		require.NoError(w.t, err)
		return fmt.Appendf(nil, " for: %dms", wait.Milliseconds()/speedup)
	})
	require.NoError(w.t, os.WriteFile(filepath.Join(dir, "alerts.yaml"), rules, 0o600))
	require.NoError(w.t, os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(`
global: {scrape_interval: 2s, evaluation_interval: 1s}
rule_files: [alerts.yaml]
scrape_configs: [{job_name: all, file_sd_configs: [{files: [targets.json], refresh_interval: 1s}]}]`), 0o600))
	p := &prometheus{dir: dir, process: w.run(exec.Command(prometheusBinary(w.t), append(flags,
		"--config.file="+dir+"/prometheus.yml", "--storage.tsdb.path="+dir+"/data", "--web.listen-address="+address)...))}
	p.address = address
	p.awaitLog("Server is ready")
	return p
}

// discover replaces the targets with those of each job's processes that are running, as service discovery does.
func (p *prometheus) discover(jobs map[string][]*process) {
	var targets []string
	for job, replicas := range jobs {
		for _, replica := range replicas {
			if !replica.Exited() {
				targets = append(targets, fmt.Sprintf(`{"targets": [%q], "labels": {"job": %q}}`, replica.address, job))
			}
		}
	}
	require.NoError(p.w.t, os.WriteFile(p.dir+"/next", []byte("["+strings.Join(targets, ",")+"]"), 0o600))
	require.NoError(p.w.t, os.Rename(p.dir+"/next", p.dir+"/targets.json"))
}

func (p *prometheus) get(path string, data any) {
	p.w.t.Helper()
	resp, err := (&http.Client{Timeout: waitLimit}).Get("http://" + p.address + "/api/v1/" + path)
	require.NoError(p.w.t, err)
	defer resp.Body.Close()
	answer := struct {
		Data  any
		Error string
	}{Data: data}
	require.NoError(p.w.t, json.NewDecoder(resp.Body).Decode(&answer))
	require.Empty(p.w.t, answer.Error, path)
}

// query returns the sorted series of an instant query, each as the values of some of its labels.
func (p *prometheus) query(expr string, labels ...string) (series []string) {
	p.w.t.Helper()
	var data struct {
		Result []struct{ Metric map[string]string }
	}
	p.get("query?query="+url.QueryEscape(expr), &data)
	for _, result := range data.Result {
		var values []string
		for _, label := range labels {
			values = append(values, result.Metric[label])
		}
		series = append(series, strings.TrimSpace(strings.Join(values, " ")))
	}
	slices.Sort(series)
	return series
}

// rule returns a rule's expression. It fails if any rule cannot be evaluated, because that one would be silent too.
func (p *prometheus) rule(name string) (expr string) {
	var data struct {
		Groups []struct {
			Rules []struct{ Name, Query, LastError string }
		}
	}
	p.get("rules", &data)
	for _, group := range data.Groups {
		for _, r := range group.Rules {
			require.Empty(p.w.t, r.LastError, r.Name)
			if r.Name == name {
				expr = r.Query
			}
		}
	}
	require.NotEmpty(p.w.t, expr, name)
	return expr
}

// panel returns the queries of a dashboard panel, with every variable set to All.
func (w *world) panel(title string) (queries []string) {
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	text := strings.ReplaceAll(string(w.shipped("grafana/postrider.json")), "$__rate_interval", "10m")
	require.NoError(w.t, json.Unmarshal([]byte(regexp.MustCompile(`\$\w+`).ReplaceAllString(text, ".*")), &dashboard))
	for _, panel := range dashboard.Panels {
		if panel.Title == title {
			for _, target := range panel.Targets {
				queries = append(queries, target.Expr)
			}
		}
	}
	require.NotEmpty(w.t, queries, title)
	return queries
}
