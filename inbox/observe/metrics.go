package observe

import (
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/postrider/postrider/inbox/consumer"
)

// Metrics are the inbox's metrics, a prometheus.Collector. One may serve any number of consumers in a process: their
// groups are labels. No key, id or error text is one.
//
//	inbox_processed_total{group,topic,result}              attempts: ok, duplicate, retry, dead
//	inbox_process_duration_seconds{group,topic}            histogram of handler and transaction
//	inbox_consumer_lag{group,topic,partition}              records between the offset that may be committed and the end
//	inbox_dead_letter_total{group,topic,class}             events that were given up
//	inbox_skipped_total{group,topic,event_type}            events without a handler that SkipUnknown recorded as applied
//	inbox_blocked_keys{group,topic}                        keys whose later events wait for a failed or slow one
//	inbox_paused{group,topic}                              1 while the consumer is paused
//	inbox_up{group}                                        1 while the consumer runs and can work, or is paused
type Metrics struct {
	processed *prometheus.CounterVec
	duration  *prometheus.HistogramVec
	dead      *prometheus.CounterVec
	skipped   *prometheus.CounterVec
	blocked   *prometheus.GaugeVec
	paused    *prometheus.GaugeVec
	lag       *prometheus.Desc
	up        *prometheus.Desc

	mu    sync.Mutex
	lags  map[lagKey]lagValue
	runs  map[string]*groupRuns
	clock func() time.Time
}

type lagKey struct {
	group, topic string
	partition    int32
}

type lagValue struct {
	records int64
	at      time.Time
}

// lagLasts is how long the lag of a partition is shown after the consumer told it last: then another member
// has the partition and tells it.
const lagLasts = 30 * time.Second

// NewMetrics makes metrics that nobody collects yet: register them, and give their Hooks to the consumers.
func NewMetrics() *Metrics {
	return &Metrics{
		processed: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "inbox_processed_total", Help: "Attempts to apply events, by result: ok, duplicate, retry, dead.",
		}, []string{"group", "topic", "result"}),
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "inbox_process_duration_seconds", Help: "Duration of each attempt, including the handler and its transaction.",
			Buckets:                        []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30},
			NativeHistogramBucketFactor:    1.1,
			NativeHistogramMaxBucketNumber: 100, NativeHistogramMinResetDuration: time.Hour,
		}, []string{"group", "topic"}),
		dead: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "inbox_dead_letter_total", Help: "Events written to the dead-letter topic, by class of failure.",
		}, []string{"group", "topic", "class"}),
		skipped: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "inbox_skipped_total", Help: "Events without a handler that SkipUnknown recorded as applied.",
		}, []string{"group", "topic", "event_type"}),
		blocked: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "inbox_blocked_keys", Help: "Keys whose later events wait for a failed or slow one, up to 10,000.",
		}, []string{"group", "topic"}),
		paused: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "inbox_paused", Help: "1 while the service has paused this consumer.",
		}, []string{"group", "topic"}),
		lag: prometheus.NewDesc("inbox_consumer_lag",
			"Records between the committable offset and the end of the partition.", []string{"group", "topic", "partition"}, nil),
		up: prometheus.NewDesc("inbox_up",
			"1 while the consumer works or is paused; 0 before it joins, after it stops, and while it cannot use Kafka or its database.", []string{"group"}, nil),
		lags: map[lagKey]lagValue{}, runs: map[string]*groupRuns{}, clock: time.Now,
	}
}

var _ prometheus.Collector = (*Metrics)(nil)

// Hooks are what consumer.Options takes.
func (m *Metrics) Hooks() consumer.Hooks {
	return consumer.Hooks{
		Running: m.trackRun,
		Handled: func(group, topic string, result consumer.Result, took time.Duration) {
			m.processed.WithLabelValues(group, topic, string(result)).Inc()
			m.duration.WithLabelValues(group, topic).Observe(took.Seconds())
		},
		DeadLettered: func(group, topic string, class consumer.Class) {
			m.dead.WithLabelValues(group, topic, string(class)).Inc()
		},
		Skipped: func(group, topic, eventType string) { m.skipped.WithLabelValues(group, topic, eventType).Inc() },
		Blocked: func(group, topic string, keys int) { m.blocked.WithLabelValues(group, topic).Set(float64(keys)) },
		Paused: func(group, topic string, paused bool) {
			if gauge := m.paused.WithLabelValues(group, topic); paused {
				gauge.Set(1)
			} else {
				gauge.Set(0)
			}
		},
		Lag: func(group, topic string, partition int32, records int64) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.lags[lagKey{group, topic, partition}] = lagValue{records, m.clock()}
		},
	}
}

// Describe implements prometheus.Collector.
func (m *Metrics) Describe(ch chan<- *prometheus.Desc) {
	m.processed.Describe(ch)
	m.duration.Describe(ch)
	m.dead.Describe(ch)
	m.skipped.Describe(ch)
	m.blocked.Describe(ch)
	m.paused.Describe(ch)
	ch <- m.lag
	ch <- m.up
}

// Collect implements prometheus.Collector.
func (m *Metrics) Collect(ch chan<- prometheus.Metric) {
	m.processed.Collect(ch)
	m.duration.Collect(ch)
	m.dead.Collect(ch)
	m.skipped.Collect(ch)
	m.blocked.Collect(ch)
	m.paused.Collect(ch)
	m.mu.Lock()
	defer m.mu.Unlock()
	for group, runs := range m.runs {
		ch <- prometheus.MustNewConstMetric(m.up, prometheus.GaugeValue, runs.value(), group)
	}
	now := m.clock()
	for k, v := range m.lags {
		if now.Sub(v.at) > lagLasts {
			delete(m.lags, k)
			continue
		}
		ch <- prometheus.MustNewConstMetric(m.lag, prometheus.GaugeValue, float64(v.records), k.group, k.topic, strconv.Itoa(int(k.partition)))
	}
}

// Register makes metrics and registers them. It fails when metrics of these names are registered already.
func Register(r prometheus.Registerer) (*Metrics, error) {
	m := NewMetrics()
	if err := r.Register(m); err != nil {
		return nil, fmt.Errorf("register inbox metrics: %w", err)
	}
	return m, nil
}
