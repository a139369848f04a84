// Package metrics holds the Prometheus metrics of one outbox.
package metrics

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/observe/condition"
)

// Counter counts rows of the table; event.Admin has it.
type Counter interface {
	Counts(ctx context.Context, bound int) (event.Counts, error)
}

// countBound is where counting rows stops: a count over a big table is how consoles die.
const countBound = 10_000

// countEvery is how long a count is served from memory; countTimeout ends one that takes too long.
const (
	countEvery   = 5 * time.Second
	countTimeout = 5 * time.Second
)

// Metrics implements event.Hooks and serves the contract's metric names. The zero value is not usable.
type Metrics struct {
	registry *prometheus.Registry

	success   prometheus.Counter
	failure   *prometheus.CounterVec
	publish   prometheus.Histogram
	produce   prometheus.Histogram
	lost      prometheus.Counter
	reclaimed prometheus.Counter
	owned     prometheus.Gauge
	fenced    prometheus.Counter
	throttle  prometheus.Counter
	rebalance prometheus.Counter
	takeover  prometheus.Histogram
	kafkaUp   *prometheus.GaugeVec // a vector without labels is absent until it is set
	unknown   *prometheus.GaugeVec
	stall     atomic.Value // its description, a string

	counts      *cachedCounts
	retention   retentionMetrics
	credentials *prometheus.CounterVec
	retainedLog *prometheus.GaugeVec
}

// NewMetrics registers everything with a registry of its own. version and revision label
// outbox_build_info.
func NewMetrics(version, revision string) *Metrics {
	m := &Metrics{
		registry: prometheus.NewRegistry(),
		success:  counter("outbox_publish_success_total", "Events acknowledged by all in-sync replicas."),
		failure: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "outbox_publish_failure_total",
			Help: "Failed publish attempts, by error name and whether the event will be retried."},
			[]string{"reason", "retriable"}),
		publish:   histogram("outbox_publish_latency_seconds", "Time from the event's commit, due time or replay, by the database clock, to Kafka's acknowledgement."),
		produce:   histogram("outbox_produce_latency_seconds", "Time from sending a record to Kafka's acknowledgement."),
		lost:      counter("outbox_lost_claims_total", "Status updates skipped because the row changed after it was read."),
		reclaimed: counter("outbox_reclaimed_total", "Rows recovered because their claim expired, or because the lane's previous owner published them without marking them."),
		owned: prometheus.NewGauge(prometheus.GaugeOpts{Name: "outbox_lanes_owned",
			Help: "Lanes assigned to this relay; 0 unless relay.claim is lanes."}),
		fenced:    counter("outbox_fenced_total", "Lanes lost because the group session expired or a newer owner fenced this relay."),
		throttle:  counter("outbox_kafka_throttle_seconds_total", "Sum of the pauses that Kafka imposed on the relay's producers for exceeding a quota."),
		rebalance: counter("outbox_rebalances_total", "Rebalances of the relay group."),
		takeover:  histogram("outbox_takeover_seconds", "Time from lane assignment until the relay is ready to publish."),
		kafkaUp: prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "outbox_kafka_up",
			Help: "1 if at least one Kafka broker answered the latest probe, otherwise 0."}, nil),
		unknown: prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "outbox_unknown_status_count",
			Help: "Rows that are never sent because their status is NULL or not in outbox.states; counting stops at 1,000."}, nil),
		credentials: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "outbox_credential_headers_total",
			Help: "Headers of sent or dead events whose name suggests a credential, by whether they were kept out of Kafka."}, []string{"denied"}),
		counts: &cachedCounts{},
	}
	info := prometheus.NewGauge(prometheus.GaugeOpts{Name: "outbox_build_info",
		Help:        "Always 1; the labels identify the build.",
		ConstLabels: prometheus.Labels{"version": version, "revision": revision, "goversion": runtime.Version()}})
	info.Set(1)
	m.credentials.WithLabelValues("false") // start at 0, so that increase() sees the first header
	m.credentials.WithLabelValues("true")
	m.stall.Store("")
	m.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "outbox_stalled",
		Help: "1 if events that could be sent, or unread log, have waited for 30 seconds without any progress, otherwise 0."},
		func() float64 { return oneIf(m.stall.Load() != "") }))
	m.retainedLog = newRetainedLog(m.registry)
	m.retention = newRetentionMetrics(m.registry)
	m.registry.MustRegister(m.success, m.failure, m.publish, m.produce, m.lost, m.reclaimed, m.owned, m.fenced, m.throttle, m.rebalance, m.takeover, m.kafkaUp, m.unknown, m.credentials, info, m.counts)
	return m
}

// Collector returns all the metrics, for registration with another registry.
func (m *Metrics) Collector() prometheus.Collector { return m.registry }

func counter(name, help string) prometheus.Counter {
	return prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
}

func histogram(name, help string) prometheus.Histogram {
	return prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help,
		Buckets:                         []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 300, 1800},
		NativeHistogramBucketFactor:     1.1,
		NativeHistogramMaxBucketNumber:  100,
		NativeHistogramMinResetDuration: time.Hour,
	})
}

// Sent implements event.Hooks.
func (m *Metrics) Sent(_ *event.Event, _ event.Receipt, commitToAck, sendToAck time.Duration) {
	m.success.Inc()
	m.produce.Observe(sendToAck.Seconds())
	if commitToAck > 0 {
		m.publish.Observe(commitToAck.Seconds())
	}
}

// Failed implements event.Hooks.
func (m *Metrics) Failed(_ *event.Event, f *event.Failure, next event.State) {
	m.failure.WithLabelValues(f.Code, strconv.FormatBool(next != event.StateDead)).Inc()
}

// Lost implements event.Hooks.
func (m *Metrics) Lost(n int) { m.lost.Add(float64(n)) }

// Reclaimed implements event.Hooks.
func (m *Metrics) Reclaimed(n int) { m.reclaimed.Add(float64(n)) }

// LanesOwned implements event.Hooks.
func (m *Metrics) LanesOwned(n int) { m.owned.Set(float64(n)) }

// Fenced implements event.Hooks.
func (m *Metrics) Fenced(lanes int) { m.fenced.Add(float64(lanes)) }

// CredentialHeader counts a header whose name suggests a credential.
func (m *Metrics) CredentialHeader(denied bool) {
	m.credentials.WithLabelValues(strconv.FormatBool(denied)).Inc()
}

// Throttled is called with each pause that a broker imposes for a quota.
func (m *Metrics) Throttled(pause time.Duration) { m.throttle.Add(pause.Seconds()) }

// Rebalanced is called when the relays' group has begun to share its lanes out anew.
func (m *Metrics) Rebalanced() { m.rebalance.Inc() }

// TookOver is called when lanes that were assigned to this relay are open.
func (m *Metrics) TookOver(_ int, took time.Duration) { m.takeover.Observe(took.Seconds()) }

// SetKafkaUp sets outbox_kafka_up. The gauge is absent until the first call.
func (m *Metrics) SetKafkaUp(up bool) {
	m.kafkaUp.WithLabelValues().Set(oneIf(up))
}

// SetUnknownStatus sets outbox_unknown_status_count. The gauge is absent until the first call.
func (m *Metrics) SetUnknownStatus(rows int64) {
	m.unknown.WithLabelValues().Set(float64(rows))
}

// SetStalled sets outbox_stalled and the status document. reason is empty unless the outbox is stalled.
func (m *Metrics) SetStalled(reason string) { m.stall.Store(reason) }

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

var _ event.Hooks = (*Metrics)(nil)

// Watch makes the gauges of table and relay follow c and status from now on; either may be replaced
// by a later call. log may be nil.
func (m *Metrics) Watch(c Counter, status func() event.Status, log *slog.Logger) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	m.counts.watch(c, status, log)
}

// cachedCounts collects the gauges. Counting asks the database, so scrapes share one answer.
type cachedCounts struct {
	mu      sync.Mutex
	counter Counter
	status  func() event.Status
	log     *slog.Logger
	last    event.Counts
	lastOK  bool
	at      time.Time
	swept   int64 // by counters of before

	source atomic.Pointer[condition.Source] // not under mu, which is held while counting
}

// sweeper is a Counter that also knows what reading had missed.
type sweeper interface{ SweepFound() int64 }

// found is what sweeps have found so far. It must be called with the lock held.
func (c *cachedCounts) found() int64 {
	if s, ok := c.counter.(sweeper); ok {
		return c.swept + s.SweepFound()
	}
	return c.swept
}

func (c *cachedCounts) watch(counter Counter, status func() event.Status, log *slog.Logger) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.swept = c.found()
	c.counter, c.status, c.log, c.at = counter, status, log, time.Time{}
}

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, labels, nil)
}

var (
	descDatabase  = desc("outbox_database_up", "1 if the latest count of the outbox table succeeded, otherwise 0.")
	descPending   = desc("outbox_pending_count", "Events waiting to be sent (NEW and SENDING), except scheduled ones; counting stops at 10,000.")
	descScheduled = desc("outbox_scheduled_count", "NEW events that are scheduled for later; counting stops at 10,000.")
	descFailed    = desc("outbox_failed_count", "FAILED events awaiting a retry; counting stops at 10,000.")
	descDead      = desc("outbox_dead_count", "DEAD events that an operator must retry or discard; counting stops at 10,000.")
	descTruncated = desc("outbox_counts_truncated", "1 if the count for a state (pending, scheduled, failed or dead) reached its limit.", "state")
	descAge       = desc("outbox_oldest_pending_age_seconds", "Age, by the database clock, of the oldest event that is neither SENT nor DEAD; a scheduled event counts from its due time.")
	descBlocked   = desc("outbox_blocked_keys", "Keys blocked by a failed, dead or claimed event, or by a future-dated one.")
	descFlight    = desc("outbox_in_flight_events", "Events read and not yet settled.")
	descBytes     = desc("outbox_in_flight_bytes", "Bytes of events read and not yet settled.")
	descUnmarked  = desc("outbox_unmarked_events", "Rows whose status update the database rejected; only the update is retried. Reading pauses at 10,000.")
	descLate      = desc("outbox_late_records", "Records whose acknowledgement is overdue.")
	descSwept     = desc("outbox_sweep_found_total", "Events missed by polling and found by the background sweep. Indicates a bug unless rows were reset to NEW with SQL.")
	descSource    = desc("outbox_source_state", "1 for the relay's current state (starting, standby, polling, tailing, fallback, snapshot or lost), otherwise 0.", "state")
)

// Describe implements prometheus.Collector.
func (c *cachedCounts) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{descDatabase, descPending, descScheduled, descFailed, descDead, descTruncated, descAge, descBlocked,
		descFlight, descBytes, descLate, descUnmarked, descSwept, descSource} {
		ch <- d
	}
}

// Collect implements prometheus.Collector. Gauges of the table are left out while the database does
// not answer: a stale number would look like a healthy one.
func (c *cachedCounts) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	n, up := c.get()
	gauge(descDatabase, oneIf(up))
	if up {
		gauge(descPending, float64(n.New.Value+n.Sending.Value))
		gauge(descScheduled, float64(n.Scheduled.Value))
		gauge(descFailed, float64(n.Failed.Value))
		gauge(descDead, float64(n.Dead.Value))
		gauge(descAge, n.OldestPendingAge.Seconds())
		gauge(descTruncated, truncated(n.New, n.Sending), "pending")
		gauge(descTruncated, truncated(n.Scheduled), "scheduled")
		gauge(descTruncated, truncated(n.Failed), "failed")
		gauge(descTruncated, truncated(n.Dead), "dead")
	}
	c.mu.Lock()
	status, swept := c.status, c.found()
	c.mu.Unlock()
	ch <- prometheus.MustNewConstMetric(descSwept, prometheus.CounterValue, float64(swept))
	state := "starting"
	if status != nil {
		s := status()
		gauge(descBlocked, float64(s.BlockedKeys))
		gauge(descFlight, float64(s.InFlight))
		gauge(descBytes, float64(s.FlightBytes))
		gauge(descLate, float64(s.Late))
		gauge(descUnmarked, float64(s.Unmarked))
		switch {
		case s.Active:
			state = "polling"
		case s.StandbyFor != "":
			state = "standby"
		}
	}
	state = cmp.Or(c.source.Load(), new(condition.Source)).Refine(state)
	for _, name := range []string{"starting", SourceStandby, "polling", SourceTailing, SourceFallback, SourceSnapshot, SourceLost} {
		gauge(descSource, oneIf(name == state), name)
	}
}

func truncated(cs ...event.Count) float64 {
	for _, c := range cs {
		if !c.Exact {
			return 1
		}
	}
	return 0
}

func (c *cachedCounts) get() (event.Counts, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counter == nil {
		return event.Counts{}, false
	}
	if time.Since(c.at) < countEvery {
		return c.last, c.lastOK
	}
	ctx, cancel := context.WithTimeout(context.Background(), countTimeout)
	defer cancel()
	n, err := c.counter.Counts(ctx, countBound)
	if err != nil && !errors.Is(err, context.Canceled) {
		c.log.Warn("cannot count the backlog for metrics", "error", err.Error())
	}
	c.last, c.lastOK, c.at = n, err == nil, time.Now()
	return c.last, c.lastOK
}
