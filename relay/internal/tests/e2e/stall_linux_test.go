package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const scrapeInterval = 5 * time.Second

// scraper collects a relay's metrics as Prometheus would.
type scraper struct {
	*process
	scrapes []map[string]string
}

var sampleLine = regexp.MustCompile(`(?m)^(outbox_.+) (\S+)$`)

// scrapeUntil scrapes until done returns true.
func (s *scraper) scrapeUntil(done func(samples map[string]string) bool) {
	s.r.t.Helper()
	for began := time.Now(); ; time.Sleep(scrapeInterval) {
		_, page := s.get("/metrics")
		samples := map[string]string{}
		for _, m := range sampleLine.FindAllStringSubmatch(page, -1) {
			samples[m[1]] = m[2]
		}
		if s.scrapes = append(s.scrapes, samples); done(samples) {
			return
		}
		require.Less(s.r.t, time.Since(began), 90*time.Second, "last scrape: %v", samples)
	}
}

// requireFiring evaluates the shipped rules six minutes after the last scrape, which is repeated meanwhile. The alert
// must fire, or none if it is "".
func (s *scraper) requireFiring(alert string) {
	const held = int(6 * time.Minute / scrapeInterval)
	var series []map[string]string
	names := map[string]bool{}
	for _, samples := range s.scrapes {
		for name := range samples {
			names[name] = true
		}
	}
	for name := range names {
		values := make([]string, len(s.scrapes))
		for i, samples := range s.scrapes {
			if values[i] = samples[name]; values[i] == "" {
				values[i] = "stale"
			}
		}
		if last := values[len(values)-1]; last != "stale" {
			values = append(values, slices.Repeat([]string{last}, held)...)
		}
		series = append(series, map[string]string{"series": name, "values": strings.Join(values, " ")})
	}
	check := map[string]any{"expr": `ALERTS{alertstate="firing"}`, "eval_time": (time.Duration(len(s.scrapes)+held-1) * scrapeInterval).Round(time.Minute).String()}
	if alert != "" {
		check["expr"] = fmt.Sprintf(`group(ALERTS{alertstate="firing", alertname=%q})`, alert)
		check["exp_samples"] = []map[string]any{{"labels": "{}", "value": 1}}
	}
	rules, err := filepath.Abs(deployDir + "prometheus/alerts.yaml")
	require.NoError(s.r.t, err)
	text, err := yaml.Marshal(map[string]any{"rule_files": []string{rules}, "evaluation_interval": "15s",
		"tests": []map[string]any{{"interval": scrapeInterval.String(), "input_series": series, "promql_expr_test": []any{check}}}})
	require.NoError(s.r.t, err)
	deployTool(s.r.t, "promtool", "test", "rules", deployTempFile(s.r.t, "scraped.yaml", string(text)))
}

// requireAlert waits for a sample and requires an alert.
func (s *scraper) requireAlert(alert, sample, value string) {
	s.r.t.Helper()
	s.scrapeUntil(func(samples map[string]string) bool { return samples[sample] == value })
	s.requireFiring(alert)
}

// requireStalled requires every view of the outbox to say so.
func (s *scraper) requireStalled(cause string) {
	r := s.r
	r.t.Helper()
	s.requireAlert("OutboxStalled", "outbox_stalled", "1")
	listen := "http.listen=" + s.awaitLog(`"http":"(?:http://)?([\d.:]+)`)[1]
	status, _, _ := r.run("status", "--set", listen)
	require.Regexp(r.t, "stalled +yes +no progress on .*"+cause, status)
	_, ids, code := r.diagnose("--set", listen)
	require.NotZero(r.t, code)
	require.NotEmpty(r.t, ids)
	r.await("the console", func() bool {
		_, overview := s.get("/api/v1/overview")
		return strings.Contains(overview, `"stalled"`) && strings.Contains(overview, `"critical"`)
	})
}

// requireRecovery requires the relay to catch up by itself.
func (s *scraper) requireRecovery() {
	s.r.awaitPublished()
	s.awaitMetric("outbox_stalled 0")
}

// stallFaults each start a relay in a mode, break something, and repair it.
var stallFaults = map[string]func(r *rig, mode string){
	"kafka down": func(r *rig, mode string) {
		kafka := r.proxyKafka()
		s := scraper{process: r.startRelaying(mode)}
		kafka.Down()
		r.insert(1, 1)
		s.requireAlert("OutboxStalled", "outbox_stalled", "1")
		s.requireAlert("OutboxKafkaDown", "outbox_kafka_up", "0")
		kafka.Up()
		s.requireRecovery()
	},
	"silent database": func(r *rig, mode string) {
		database := r.proxyDatabase()
		s := scraper{process: r.startRelaying(mode)}
		database.muteAll.Store(true)
		r.insert(1, 1)
		s.requireAlert("OutboxDatabaseDown", "outbox_database_up", "0")
		database.muteAll.Store(false)
		s.requireRecovery()
	},
	"silent stream": func(r *rig, mode string) {
		if mode == "poll" {
			r.t.Skip("polling has no stream")
		}
		if !r.isPostgres() {
			r.url += "?tls=false" // the proxy must see the commands
		}
		database := r.proxyDatabase()
		s := scraper{process: r.startRelaying(mode)}
		database.muteStreams.Store(true)
		r.insert(1, 1)
		if mode == "tail" {
			s.requireAlert("OutboxTailFallback", `outbox_source_state{state="fallback"}`, "1")
			r.awaitPublished()
			return
		}
		s.requireStalled("")
		if tier.IsFull() { // it takes a minute
			database.muteStreams.Store(false)
			s.requireRecovery()
		}
	},
	"revoked privilege": func(r *rig, mode string) {
		account, table := r.unprivilegedUser(), r.table
		tables := []string{table, "postrider_schema"}
		if mode != "poll" && r.isPostgres() {
			r.exec("ALTER TABLE outbox_events OWNER TO " + account) // to create the publication
		}
		if r.isPostgres() {
			r.exec("ALTER ROLE " + account + " REPLICATION; GRANT CREATE ON DATABASE " + r.name + " TO " + account)
			r.exec("GRANT ALL ON ALL TABLES IN SCHEMA public TO " + account)
		} else {
			r.exec("GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO " + account)
		}
		privilege := "UPDATE"
		if mode == "log-only" {
			tables, table, privilege = append(tables, table+"_parked", table+"_parked_state"), table+"_parked_state", "SELECT, UPDATE"
		}
		for _, t := range tables {
			r.grant("SELECT, INSERT, UPDATE, DELETE", t, account)
		}
		r.url = regexp.MustCompile(`//[^@]*@`).ReplaceAllString(r.url, "//"+r.name+":pw@")
		database := r.proxyDatabase()
		s := scraper{process: r.startRelaying(mode)}
		r.exec("REVOKE " + privilege + " ON " + table + " FROM " + account)
		database.Down()
		database.Up()
		r.insert(1, 1)
		s.requireStalled("(denied|GRANT)")
		r.grant(privilege, table, account)
		s.requireRecovery()
	},
	"frozen reader": func(r *rig, mode string) {
		if mode != "log-only" {
			r.set("relay.claim", "single")
		}
		frozen := r.startRelaying(mode)
		s := scraper{process: r.start("run")}
		s.awaitMetric("outbox_database_up 1")
		require.NoError(r.t, frozen.Signal(syscall.SIGSTOP))
		r.insert(1, 1)
		if mode == "log-only" || !r.isPostgres() { // its session expires, and the standby takes over
			s.requireRecovery()
			return
		}
		s.requireStalled("frozen")
		frozen.Kill()
		s.requireRecovery()
	},
	"no relay": func(r *rig, mode string) {
		s := scraper{process: r.startRelaying(mode)}
		s.scrapeUntil(func(map[string]string) bool { return true })
		require.Zero(r.t, s.stop())
		r.insert(1, 1)
		// This comes before promtool, which can take longer on a busy machine than a stall needs to be reported.
		require.Contains(r.t, r.ok("status", "-o", "json"), `"stalled": null`)
		s.scrapes = append(s.scrapes, nil)
		s.requireFiring("OutboxRelayDown")
		r.await("status to report the stall", func() bool {
			time.Sleep(scrapeInterval)
			return regexp.MustCompile("stalled +yes").MatchString(r.ok("status"))
		})
	},
	"none, beside a busy table": func(r *rig, mode string) {
		r.exec("CREATE TABLE busy (n int)")
		s := scraper{process: r.startRelaying(mode)}
		until := time.Now().Add(50 * time.Second)
		var writer sync.WaitGroup
		defer writer.Wait()
		writer.Go(func() {
			for ; time.Now().Before(until); time.Sleep(100 * time.Millisecond) {
				_, _ = r.db.Exec("INSERT INTO busy VALUES (1)")
			}
		})
		s.scrapeUntil(func(samples map[string]string) bool {
			require.Equal(r.t, "0", samples["outbox_stalled"])
			require.Contains(r.t, r.ok("status", "-o", "json"), `"stalled": null`)
			return time.Now().After(until)
		})
		s.requireFiring("")
	},
}

func needPromtool(t *testing.T) {
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("promtool is not installed")
	}
}

func TestStall_EachFaultFiresAnAlert(t *testing.T) {
	needPromtool(t)
	t.Parallel()
	for _, server := range replicatedServers {
		for _, mode := range relayModes {
			t.Run(server+"/"+mode, func(t *testing.T) {
				t.Parallel()
				var faults sync.WaitGroup // they mostly wait, so they share one of the parallel tests' places
				defer faults.Wait()
				for name, fault := range stallFaults {
					faults.Go(func() {
						t.Run(name, func(t *testing.T) {
							if server != onPostgres || mode != "log-only" || name != "silent stream" {
								tier.Full(t)
							}
							r := newRig(t, server)
							r.dropSlotsAtEnd()
							r.useMode(mode)
							r.ownTable()
							fault(r, mode)
						})
					})
				}
			})
		}
	}
}

// A frozen walsender would hold up other tests' DROP DATABASE, so this one has its own server.
func TestStall_FrozenWalsender(t *testing.T) {
	needPromtool(t)
	eachPair(t, []string{onPostgres}, func(t *testing.T, r *pair) {
		r.useMode("log-only")
		r.ownTable()
		s := scraper{process: r.startRelaying("log-only")}
		var pid int
		require.NoError(t, r.db.QueryRow("SELECT active_pid FROM pg_replication_slots WHERE slot_type = 'logical'").Scan(&pid))
		walsender, err := os.FindProcess(pid)
		require.NoError(t, err)
		require.NoError(t, walsender.Signal(syscall.SIGSTOP))
		r.insert(1, 1)
		s.requireStalled("")
		require.NoError(t, walsender.Signal(syscall.SIGCONT))
		s.requireRecovery()
	})
}
