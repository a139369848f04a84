// Package overview samples the state of an outbox for any number of viewers, and assesses its health.
package overview

import (
	"cmp"
	"context"
	"database/sql"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/waits"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

// Options configures a Monitor. All fields but Watcher, Listed and Invocation are required.
type Options struct {
	Config  *store.Target
	Traffic *Traffic
	Watcher *waits.Watcher
	Relay   func() condition.Condition
	// Store returns the running relay's store, which knows where the unsent rows begin.
	Store   func(context.Context) (store.Queue, error)
	Connect func(context.Context) (*sql.DB, error) // see doctor.Options
	Listed  bool                                   // likewise

	Invocation advice.Invocation // likewise
}

// Overview is the state of an outbox. Its JSON form is public. Parts that do not apply are nil.
type Overview struct {
	Health        Health                      `json:"health"`
	Relay         condition.Status            `json:"relay"`
	History       []Point                     `json:"history"`
	Backlog       *Sample[Backlog]            `json:"backlog"`
	UnknownStatus *Sample[event.Count]        `json:"unknown_status"`
	Kafka         *Sample[struct{}]           `json:"kafka"`
	Lanes         *Sample[Lanes]              `json:"lanes,omitempty"`
	Log           *Sample[store.SourceStatus] `json:"log,omitempty"`
	Consumers     *Sample[Consumers]          `json:"consumers,omitempty"`
	Waiting       *Sample[waits.List]         `json:"waiting,omitempty"`
	Doctor        *Sample[preflight.Report]   `json:"doctor,omitempty"`

	// These are for the banner, which even a visitor without a role sees.
	Stopped, Behind bool `json:"-"` // Events wait for a group without members, or for one with members.
	OnlyStopped     bool `json:"-"` // Every wait that is a problem is that of a consumer which is not running.
	OnlyGaps        bool `json:"-"` // Likewise for records that Kafka has deleted.
	Backfilling     bool `json:"-"`
	TableUnreadable bool `json:"-"` // The backlog is unknown although the database answers.

	failure string // It says why the outbox has stopped, if that needs an operator.
}

// Monitor holds the samples. It queries only on demand.
type Monitor struct {
	o Options

	backlog   sampler[Backlog]
	unknown   sampler[event.Count]
	kafka     sampler[struct{}]
	lanes     sampler[Lanes]
	log       sampler[store.SourceStatus]
	consumers sampler[Consumers]
	doctor    sampler[preflight.Report]
	waiting   sampler[waits.List]
	topics    *TopicFinder

	unapplied, deadLetters atomic.Int64 // in the last samples of waiting and of consumers

	storeTurn chan struct{} // the samplers use one of the relay's connections at a time

	mu      sync.Mutex // orders the start of queries with Close
	ctx     context.Context
	cancel  context.CancelFunc
	queries sync.WaitGroup
	reasons []Reason // at the last call of Details
}

// New returns an idle Monitor.
func New(o Options) *Monitor {
	const s = time.Second
	o.Watcher = cmp.Or(o.Watcher, waits.NewWatcher(o.Config))
	m := &Monitor{o: o, storeTurn: make(chan struct{}, 1)}
	m.topics = NewTopicFinder(o.Config, o.Traffic, o.Watcher.Groups, m.withStore)
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.backlog = sampler[Backlog]{interval: 3 * s, retry: 3 * s, timeout: 10 * s, query: m.readBacklog}
	m.unknown = sampler[event.Count]{interval: 60 * s, retry: 30 * s, timeout: 3 * s, query: m.countUnknown}
	m.kafka = sampler[struct{}]{interval: 10 * s, retry: 3 * s, timeout: 10 * s, query: m.pingKafka}
	m.lanes = sampler[Lanes]{interval: 15 * s, retry: 3 * s, timeout: 15 * s, query: m.readLanes}
	m.log = sampler[store.SourceStatus]{interval: 15 * s, retry: 10 * s, timeout: 15 * s, query: m.readLog}
	m.consumers = sampler[Consumers]{interval: 15 * s, retry: 10 * s, timeout: 25 * s, query: m.readConsumers}
	m.waiting = sampler[waits.List]{interval: 3 * s, retry: 5 * s, timeout: 25 * s, query: m.readWaits}
	m.doctor = sampler[preflight.Report]{interval: 300 * s, retry: 30 * s, timeout: 120 * s, query: m.diagnose}
	return m
}

// Traffic returns the source of the history.
func (m *Monitor) Traffic() *Traffic { return m.o.Traffic }

// Counts returns the latest bounded counts by state, or nil.
func (m *Monitor) Counts() *event.Counts {
	m.mu.Lock()
	m.backlog.refresh(m.ctx, &m.queries)
	m.mu.Unlock()
	if backlog := m.backlog.await().Value; backlog != nil {
		return new(backlog.counts)
	}
	return nil
}

// DeadLetters returns the latest count of the consumers' open dead letters, or nil.
func (m *Monitor) DeadLetters() *event.Count {
	m.mu.Lock()
	m.consumers.refresh(m.ctx, &m.queries)
	m.mu.Unlock()
	if c := m.consumers.awaitFor(2 * time.Second); c.Value != nil && !c.Stale {
		return &event.Count{Value: c.Value.DeadLetters, Exact: !c.Value.Partial}
	}
	return nil
}

// Close cancels the running queries and waits for them.
func (m *Monitor) Close() {
	m.mu.Lock()
	m.cancel()
	m.mu.Unlock()
	m.queries.Wait()
}

// read returns the parts that health depends on. Only viewers learn of the dead letters of groups that are not declared.
func (m *Monitor) read(details bool) Overview {
	lanes, log := m.o.Config.Relay.Claim == event.ClaimLanes, store.LogPosition.RuledOut(&m.o.Config.Config) == nil
	m.mu.Lock()
	m.backlog.refresh(m.ctx, &m.queries)
	m.unknown.refresh(m.ctx, &m.queries)
	m.kafka.refresh(m.ctx, &m.queries)
	m.waiting.refresh(m.ctx, &m.queries)
	if details {
		m.consumers.refresh(m.ctx, &m.queries)
	}
	if lanes {
		m.lanes.refresh(m.ctx, &m.queries)
	}
	if log {
		m.log.refresh(m.ctx, &m.queries)
	}
	m.mu.Unlock()

	v := Overview{Backlog: m.backlog.await(), UnknownStatus: m.unknown.await(), Kafka: m.kafka.await(), Waiting: m.waiting.latest(),
		History: m.o.Traffic.history()}
	v.setRelay(m.o.Relay())
	if lanes {
		v.Lanes = m.lanes.await()
	}
	if log {
		v.Log = m.log.await()
	}
	// A monitor that asks rarely must not get the previous verdict. If a server is slow or down, the wait would be in vain.
	if !v.Backlog.pending() && !v.Backlog.failed() && !v.Kafka.pending() && !v.Kafka.failed() {
		v.Waiting = m.waiting.awaitFor(2 * time.Second)
		m.consumers.awaitFor(2 * time.Second)
	}
	if details {
		v.Consumers = m.consumers.latest()
	}
	for _, w := range v.waits().Waits {
		v.Stopped, v.Behind = v.Stopped || w.Kind == waits.NoMembers, v.Behind || w.Kind != waits.NoMembers && !w.Idle()
	}
	v.OnlyStopped = !slices.ContainsFunc(v.waits().Waits, func(w waits.Wait) bool { return w.Problem && !w.IsStopped() })
	v.OnlyGaps = !slices.ContainsFunc(v.waits().Waits, func(w waits.Wait) bool { return w.Problem && w.Kind != waits.OffsetLost })
	v.Backfilling = slices.ContainsFunc(v.waits().Replays, func(r waits.Replays) bool { return r.Backfill })
	v.Health, v.TableUnreadable = assess(&v), ops.IsUnreadableTable(v.Backlog.cause)
	return v
}

// Details returns everything, including names and error texts.
func (m *Monitor) Details() Overview {
	v := m.read(true)
	m.mu.Lock()
	defer m.mu.Unlock()
	if !slices.EqualFunc(m.reasons, v.Health.Reasons, func(a, b Reason) bool { return a.Code == b.Code }) {
		m.doctor.invalidate(!slices.Equal(outages(m.reasons), outages(v.Health.Reasons)))
	}
	m.reasons = v.Health.Reasons
	m.doctor.refresh(m.ctx, &m.queries)
	v.Doctor = m.doctor.latest()
	return v
}

// outages returns the codes that mean a server, the relay or a consumer is down.
func outages(reasons []Reason) (codes []string) {
	for _, r := range reasons {
		if r.Code == "database_down" || r.Code == "kafka_down" || r.Code == "relay_not_running" || r.Code == consumersWaiting {
			codes = append(codes, r.Code)
		}
	}
	return codes
}

// Totals returns only numbers and fixed words. It copies what may be shown, so a new field is private by default.
func (m *Monitor) Totals() Overview {
	v := m.read(false)
	health := Health{Status: v.Health.Status, Reasons: []Reason{}}
	for _, r := range v.Health.Reasons {
		health.Reasons = append(health.Reasons, Reason{Code: r.Code, Severity: r.Severity})
	}
	r := v.Relay
	return Overview{
		Health: health, History: v.History, Stopped: v.Stopped, Behind: v.Behind, OnlyStopped: v.OnlyStopped, TableUnreadable: v.TableUnreadable,
		OnlyGaps: v.OnlyGaps, Backfilling: v.Backfilling,
		Relay: condition.Status{State: r.State, InFlightEvents: r.InFlightEvents, InFlightBytes: r.InFlightBytes,
			LateRecords: r.LateRecords, BlockedKeys: r.BlockedKeys, UnmarkedEvents: r.UnmarkedEvents},
		Backlog: redact(v.Backlog, whole), UnknownStatus: redact(v.UnknownStatus, whole), Kafka: redact(v.Kafka, whole),
		Lanes: redact(v.Lanes, func(l Lanes) Lanes {
			return Lanes{Total: l.Total, Owned: l.Owned, RelayCount: l.RelayCount, StandbyCount: l.StandbyCount}
		}),
		Log: redact(v.Log, func(s store.SourceStatus) store.SourceStatus {
			return store.SourceStatus{State: s.State, BehindBytes: s.BehindBytes, RetainedBytes: s.RetainedBytes}
		}),
	}
}

func whole[T any](v T) T { return v }

func redact[T any](s *Sample[T], keep func(T) T) *Sample[T] {
	if s == nil {
		return nil
	}
	out := &Sample[T]{State: s.State, Age: s.Age, Stale: s.Stale}
	if s.Value != nil {
		out.Value = new(keep(*s.Value))
	}
	return out
}

// setRelay reduces the state to one word, because the sentence includes the cause, which only viewers may see.
func (v *Overview) setRelay(c condition.Condition) {
	v.Relay, v.failure = c.Status(), c.In(condition.Failed)
	switch {
	case c.Phase == condition.Failed && c.Source.State != condition.SourceLost:
		v.Relay.State = "stopped"
	case c.Phase != condition.Waiting, c.Source.State != "":
	case c.Server == condition.Kafka:
		v.Relay.State, v.Relay.KafkaTrouble = "starting", c.Cause.Error()
	default:
		v.Relay.State, v.Relay.DatabaseTrouble = "starting", c.Cause.Error()
	}
}
