// Package metrics holds the Prometheus metrics of one outbox.
package metrics

import (
	"runtime"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/observe/condition"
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
	grown     prometheus.Gauge
	fenced    prometheus.Counter
	throttle  prometheus.Counter
	rebalance prometheus.Counter
	takeover  prometheus.Histogram
	kafkaUp   *prometheus.GaugeVec // a vector without labels is absent until it is set
	unknown   *prometheus.GaugeVec

	counts      *cachedCounts
	retention   retentionMetrics
	credentials *prometheus.CounterVec
	retainedLog *prometheus.GaugeVec
}

// New registers everything with a registry of its own. version and revision label outbox_build_info.
func New(version, revision string, now func() condition.Condition) *Metrics {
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
		grown: prometheus.NewGauge(prometheus.GaugeOpts{Name: "outbox_grown_topics",
			Help: "Topics with new partitions that get no keys until they are adopted."}),
		fenced:    counter("outbox_fenced_total", "Lanes lost because the group session expired or a newer owner fenced this relay."),
		throttle:  counter("outbox_kafka_throttle_seconds_total", "Sum of the pauses that Kafka imposed on the relay's producers for exceeding a quota."),
		rebalance: counter("outbox_rebalances_total", "Rebalances of the relay group."),
		takeover:  histogram("outbox_takeover_seconds", "Time from lane assignment until the relay is ready to publish."),
		kafkaUp: prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "outbox_kafka_up",
			Help: "1 if at least one Kafka broker answered the latest probe, otherwise 0."}, nil),
		unknown: prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "outbox_unknown_status_count",
			Help: "Rows that are never sent because their status is NULL or not in outbox.states; counting stops at 1,000."}, nil),
		credentials: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "outbox_credential_headers_total",
			Help: "Credential headers of sent or dead events, by whether they were kept out of Kafka or are in record.headers.allow."}, []string{"denied"}),
		counts: &cachedCounts{now: now},
	}
	info := prometheus.NewGauge(prometheus.GaugeOpts{Name: "outbox_build_info",
		Help:        "Always 1; the labels identify the build.",
		ConstLabels: prometheus.Labels{"version": version, "revision": revision, "goversion": runtime.Version()}})
	info.Set(1)
	m.credentials.WithLabelValues("false") // start at 0, so that increase() sees the first header
	m.credentials.WithLabelValues("true")
	m.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "outbox_stalled",
		Help: "1 if events that could be sent, or unread log, have waited for 30 seconds without any progress, otherwise 0."},
		func() float64 { return oneIf(now().Stalled != "") }))
	m.retainedLog = newRetainedLog(m.registry)
	m.retention = newRetentionMetrics(m.registry)
	m.registry.MustRegister(m.success, m.failure, m.publish, m.produce, m.lost, m.reclaimed, m.owned, m.grown, m.fenced, m.throttle, m.rebalance, m.takeover, m.kafkaUp, m.unknown, m.credentials, info, m.counts)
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

// GrownTopics sets how many topics have partitions that get no keys.
func (m *Metrics) GrownTopics(n int) { m.grown.Set(float64(n)) }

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

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

var _ event.Hooks = (*Metrics)(nil)
