package metrics

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/observe/condition"
)

// Counter is the part of a store that the gauges of the table need.
type Counter interface {
	Counts(ctx context.Context, bound int) (event.Counts, error)
	SweepFound() int64
}

// countBound is where counting rows stops: a count over a big table is how consoles die.
const countBound = 10_000

// countEvery is how long a count is served from memory; countTimeout ends one that takes too long.
const (
	countEvery   = 5 * time.Second
	countTimeout = 5 * time.Second
)

// Watch makes the gauges of the table follow a store from now on, or none if it is nil.
func (m *Metrics) Watch(counter Counter, log *slog.Logger) {
	c := m.counts
	c.mu.Lock()
	defer c.mu.Unlock()
	c.swept = c.found()
	c.counter, c.log, c.at = counter, log, time.Time{}
}

// cachedCounts collects the gauges. Counting asks the database, so scrapes share one answer.
type cachedCounts struct {
	now func() condition.Condition

	mu      sync.Mutex
	counter Counter
	log     *slog.Logger
	last    event.Counts
	lastOK  bool
	at      time.Time
	swept   int64 // by counters of before
}

// found is what sweeps have found so far. It must be called with the lock held.
func (c *cachedCounts) found() int64 {
	if c.counter != nil {
		return c.swept + c.counter.SweepFound()
	}
	return c.swept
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
	swept := c.found()
	c.mu.Unlock()
	ch <- prometheus.MustNewConstMetric(descSwept, prometheus.CounterValue, float64(swept))
	state, now := "starting", c.now()
	if s := now.Engine; now.Phase == condition.Running {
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
	state = now.Source.Refine(state)
	for _, name := range []string{"starting", condition.SourceStandby, "polling", condition.SourceTailing, condition.SourceFallback, condition.SourceSnapshot, condition.SourceLost} {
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
		c.log.Warn("cannot count the backlog for metrics", "error", err)
	}
	c.last, c.lastOK, c.at = n, err == nil, time.Now()
	return c.last, c.lastOK
}
