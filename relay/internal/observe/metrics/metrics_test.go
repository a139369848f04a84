package metrics_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/observe/endpoints"
	"github.com/postrider/postrider/relay/internal/observe/metrics"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// counter is a table with fixed counts, or one that does not answer.
type counter struct {
	counts event.Counts
	err    error
	calls  int
	swept  int64
}

func (c *counter) SweepFound() int64 { return c.swept }

func (c *counter) Counts(context.Context, int) (event.Counts, error) {
	c.calls++
	return c.counts, c.err
}

var silence = slog.New(slog.DiscardHandler)

type server struct {
	*endpoints.Server
	tracker *condition.Tracker
	metrics *metrics.Metrics
	client  *http.Client
}

func listen(t *testing.T) *server {
	t.Helper()
	tracker, registry := condition.NewTracker(), prometheus.NewRegistry()
	m := metrics.New("v1.2.3", "abc", tracker.Get)
	registry.MustRegister(m.Collector())
	s, err := endpoints.Listen(t.Context(), "127.0.0.1:0", endpoints.Options{Metrics: registry, Log: silence, Condition: tracker.Get})
	require.NoError(t, err)
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	t.Cleanup(func() { require.NoError(t, s.Close(context.WithoutCancel(t.Context()))) })
	return &server{Server: s, tracker: tracker, metrics: m, client: client}
}

func (s *server) get(t *testing.T, path string) (code int, body string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+s.Addr+path, nil)
	require.NoError(t, err)
	resp, err := s.client.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, "nosniff", resp.Header.Get("X-Content-Type-Options"))
	return resp.StatusCode, string(data)
}

// TestServer_Health: a database that is down fails readiness, a Kafka that is down does not, and
// neither fails liveness; a loop that no longer turns does.
func TestServer_Health(t *testing.T) {
	t.Parallel()
	s := listen(t)
	var st event.Status
	status := func() event.Status { return st }

	code, body := s.get(t, "/readyz")
	require.Equal(t, http.StatusServiceUnavailable, code)
	require.Contains(t, body, "[-]database failed: starting")
	code, _ = s.get(t, "/livez")
	require.Equal(t, http.StatusOK, code, "waiting for servers is no reason to be killed")

	s.tracker.Enter(condition.Waiting, condition.Kafka, errors.New("connection refused"))
	code, _ = s.get(t, "/readyz")
	require.Equal(t, http.StatusOK, code, "Kafka down at the start does not fail readiness either")
	require.Equal(t, "waiting for Kafka: connection refused", s.tracker.Get().Status().State)
	s.tracker.Enter(condition.Waiting, condition.Database, errors.New("no answer"))
	code, body = s.get(t, "/readyz")
	require.Equal(t, http.StatusServiceUnavailable, code)
	require.Contains(t, body, "waiting for the database")

	s.tracker.Run(status)
	now := time.Now()
	st = event.Status{Active: true, LastPoll: now, LastTick: now}
	code, body = s.get(t, "/readyz?verbose")
	require.Equal(t, http.StatusOK, code)
	require.Equal(t, "[+]database ok\n", body)
	code, body = s.get(t, "/livez")
	require.Equal(t, http.StatusOK, code)
	require.Equal(t, "ok", body)

	st.KafkaTrouble = "[unavailable] NOT_ENOUGH_REPLICAS: topic orders"
	code, _ = s.get(t, "/readyz")
	require.Equal(t, http.StatusOK, code, "Kafka down does not fail readiness")

	st.DatabaseTrouble = "connection refused"
	code, body = s.get(t, "/readyz")
	require.Equal(t, http.StatusServiceUnavailable, code)
	require.Contains(t, body, "connection refused")

	st = event.Status{StandbyFor: "pid 4711"}
	code, _ = s.get(t, "/readyz")
	require.Equal(t, http.StatusOK, code, "a standby is ready to take over")

	code, _ = s.get(t, "/healthz")
	require.Equal(t, http.StatusOK, code)
	code, _ = s.get(t, "/nothing")
	require.Equal(t, http.StatusNotFound, code)
}

// TestServer_EndlessRequest: a body that is announced and never comes keeps no connection.
func TestServer_EndlessRequest(t *testing.T) {
	t.Parallel()
	s := listen(t)
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", s.Addr)
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, conn.SetDeadline(time.Now().Add(20*time.Second)))
	_, err = io.WriteString(conn, "GET /livez HTTP/1.1\r\nHost: relay\r\nContent-Length: 9\r\n\r\n")
	require.NoError(t, err)
	_, err = io.ReadAll(conn)
	require.NoError(t, err, "the server closes it")
}

// TestServer_AddressInUse names the address and the next step.
func TestServer_AddressInUse(t *testing.T) {
	t.Parallel()
	s := listen(t)
	_, err := endpoints.Listen(t.Context(), s.Addr, s.Options)
	setup := diagnosis.As(err)
	require.NotNil(t, setup)
	require.Equal(t, diagnosis.Conflict, setup.Kind)
	require.Contains(t, setup.Error(), s.Addr)

	_, err = endpoints.Listen(t.Context(), "192.0.2.1:8080", s.Options)
	setup = diagnosis.As(err)
	require.NotNil(t, setup)
	require.Equal(t, diagnosis.Usage, setup.Kind, "an address of another machine is nobody's conflict")
	require.Contains(t, setup.Fix.String(), "a local address")
}

// TestServer_Status is the document that postrider status asks for.
func TestServer_Status(t *testing.T) {
	t.Parallel()
	s := listen(t)
	s.tracker.Run(func() event.Status { return event.Status{Active: true, InFlight: 3, Late: 1, LastPoll: time.Now()} })
	code, body := s.get(t, "/api/v1/status")
	require.Equal(t, http.StatusOK, code)
	var doc struct {
		Relays []condition.Status `json:"relays"`
	}
	require.NoError(t, json.Unmarshal([]byte(body), &doc))
	require.Len(t, doc.Relays, 1)
	require.Equal(t, "polling", doc.Relays[0].State)
	require.Equal(t, 3, doc.Relays[0].InFlightEvents)
	require.NotNil(t, doc.Relays[0].LastPoll)
}

// TestMetrics_ContractNames holds the names that dashboards and alerts rely on, and P10: no key, id or
// error text is a label.
func TestMetrics_ContractNames(t *testing.T) {
	t.Parallel()
	s := listen(t)
	c := &counter{counts: event.Counts{New: event.Count{Value: 7, Exact: true}, Sending: event.Count{Value: 2, Exact: true},
		Failed: event.Count{Value: 10_000}, Dead: event.Count{Value: 1, Exact: true}, OldestPendingAge: 90 * time.Second}}
	s.metrics.Watch(c, silence)
	s.tracker.Run(func() event.Status { return event.Status{Active: true, BlockedKeys: 4} })
	key := "customer-4711"
	e := &event.Event{ID: "e-secret", Key: &key, AggregateID: key}
	s.metrics.Sent(e, event.Receipt{Topic: "orders"}, time.Second, 5*time.Millisecond)
	s.metrics.Failed(e, &event.Failure{Class: event.ClassPermanent, Code: "MESSAGE_TOO_LARGE", Text: "e-secret"}, event.StateDead)
	s.metrics.Failed(e, &event.Failure{Class: event.ClassRetriable, Code: "UNKNOWN_SERVER_ERROR"}, event.StateFailed)
	s.metrics.Lost(2)
	s.metrics.Reclaimed(3)
	c.swept = 2
	code, body := s.get(t, "/metrics")
	require.Equal(t, http.StatusOK, code)
	for _, line := range []string{
		"outbox_pending_count 9", "outbox_scheduled_count 0", "outbox_failed_count 10000", "outbox_dead_count 1", "outbox_blocked_keys 4",
		"outbox_oldest_pending_age_seconds 90", "outbox_publish_success_total 1",
		`outbox_publish_failure_total{reason="MESSAGE_TOO_LARGE",retriable="false"} 1`,
		`outbox_publish_failure_total{reason="UNKNOWN_SERVER_ERROR",retriable="true"} 1`,
		"outbox_publish_latency_seconds_count 1", "outbox_produce_latency_seconds_count 1",
		"outbox_reclaimed_total 3", "outbox_lost_claims_total 2", "outbox_sweep_found_total 2",
		`outbox_source_state{state="polling"} 1`, `outbox_counts_truncated{state="failed"} 1`,
	} {
		require.Contains(t, body, line+"\n")
	}
	require.Contains(t, body, `outbox_build_info{goversion="`)
	for _, private := range []string{key, "e-secret"} {
		require.NotContains(t, body, private)
	}
	_, _ = s.get(t, "/metrics")
	require.Equal(t, 1, c.calls, "scrapes share one count")
	s.metrics.Watch(&counter{swept: 1}, silence)
	_, body = s.get(t, "/metrics")
	require.Contains(t, body, "outbox_sweep_found_total 3\n", "a store that is opened anew counts from 0")
}

// TestMetrics_SilentDatabase: gauges of the table are left out rather than shown stale.
func TestMetrics_SilentDatabase(t *testing.T) {
	t.Parallel()
	s := listen(t)
	s.metrics.Watch(&counter{err: errors.New("no answer")}, silence)
	_, body := s.get(t, "/metrics")
	require.False(t, strings.Contains(body, "outbox_pending_count"), "no stale numbers")
	require.Contains(t, body, `outbox_source_state{state="starting"} 1`)
}
