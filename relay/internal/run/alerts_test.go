package run_test

import (
	"os"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/demo/broker"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// shippedAlerts returns the conditions in the shipped rules that one scrape of one relay can decide.
// promtool tests the rest.
func shippedAlerts(t *testing.T) (expressions []string) {
	t.Helper()
	text, err := os.ReadFile("../../../deploy/prometheus/alerts.yaml")
	require.NoError(t, err)
	text = regexp.MustCompile(`max by \(.+?\) \((\w+)\)`).ReplaceAll(text, []byte("$1"))
	for _, line := range regexp.MustCompile(`(?m)^ +(?:expr:|or) (.+)$`).FindAllSubmatch(text, -1) {
		if alertSyntax.Match(line[1]) {
			expressions = append(expressions, string(line[1]))
		}
	}
	require.NotEmpty(t, expressions)
	return expressions
}

// alertSyntax is the part of PromQL that fires can evaluate.
var alertSyntax = regexp.MustCompile(`^(?:absent_over_time\((\w+)\[\w+\]\)|(\w+(?:\{.+\})?) (>|==) (\d+))$`)

// fires evaluates an alert on one scrape. As in PromQL, a comparison with a missing series does not fire.
func fires(t require.TestingT, expression, scrape string) (metric string, firing bool) {
	m := alertSyntax.FindStringSubmatch(expression)
	require.NotNil(t, m, "unsupported expression %s", expression)
	metric = m[1] + m[2]
	samples := regexp.MustCompile(`(?m)^`+regexp.QuoteMeta(metric)+`(?:\{.*\})? (\S+)$`).FindAllStringSubmatch(scrape, -1)
	if m[1] != "" {
		return metric, len(samples) == 0
	}
	threshold, err := strconv.ParseFloat(m[4], 64)
	require.NoError(t, err)
	return metric, slices.ContainsFunc(samples, func(sample []string) bool {
		value, err := strconv.ParseFloat(sample[1], 64)
		require.NoError(t, err)
		return m[3] == ">" && value > threshold || m[3] == "==" && value == threshold
	})
}

// awaitAlerts waits until the shipped alerts on these metrics fire, and no others.
func (r *rig) awaitAlerts(want ...string) {
	r.Helper()
	alerts := shippedAlerts(r.T)
	require.EventuallyWithT(r, func(t *assert.CollectT) {
		_, scrape := r.get("/metrics")
		var got []string
		for _, alert := range alerts {
			if metric, firing := fires(t, alert, scrape); firing && !slices.Contains(got, metric) {
				got = append(got, metric)
			}
		}
		require.ElementsMatch(t, want, got)
	}, time.Minute, 100*time.Millisecond)
}

func TestAlerts_KafkaDownAtStart(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.cfg["kafka.bootstrap.servers"] = closedPort(t)
	r.write(2)
	_, err := r.db.ExecContext(t.Context(), `UPDATE outbox_events SET created_at = '2020-01-01T00:00:00.000Z';
		UPDATE outbox_events SET status = 'DEAD', next_retry_at = '9999-12-31T23:59:59.999Z' WHERE id = 2`)
	require.NoError(t, err)
	end := r.start()
	r.awaitAlerts("outbox_kafka_up", "outbox_oldest_pending_age_seconds", "outbox_dead_count")
	require.NoError(t, end())
	r.awaitAlerts("outbox_build_info")
}

func TestAlerts_DatabaseDownAtStart(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.kafka("")
	r.cfg["database.url"] = "postgres://app@" + closedPort(t) + "/shop"
	r.start()
	r.awaitAlerts("outbox_database_up")
}

func TestAlerts_OutagesOnAnIdleOutbox(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	kafka, err := broker.Start(t.Context(), broker.Options{Topics: []string{"orders"}, Partitions: 1})
	require.NoError(t, err)
	t.Cleanup(kafka.Close)
	active, standby := newRig(t), newRig(t)
	for i, r := range []*rig{active, standby} {
		r.cfg["database.url"], r.cfg["kafka.bootstrap.servers"] = active.url, kafka.Addr()
		r.cfg["relay.claim"], r.cfg["relay.name"] = "single", "relay-"+strconv.Itoa(i)
		r.start()
		state := regexp.MustCompile(`state="` + []string{"polling", "standby"}[i] + `"} 1`)
		r.until(state.String(), func() bool { _, scrape := r.get("/metrics"); return state.MatchString(scrape) })
	}
	both := func(want ...string) {
		t.Helper()
		active.awaitAlerts(want...)
		standby.awaitAlerts(want...)
	}
	both()
	kafka.Stop()
	both("outbox_kafka_up")
	require.NoError(t, kafka.Resume(t.Context()))
	both()
	_, err = active.db.ExecContext(t.Context(), "ALTER TABLE outbox_events RENAME TO unreadable")
	require.NoError(t, err)
	both("outbox_database_up")
}
