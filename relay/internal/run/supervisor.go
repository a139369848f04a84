package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/observe/endpoints"
	"github.com/postrider/postrider/relay/internal/ops/roster"
	"github.com/postrider/postrider/relay/internal/ops/verify"
	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/store/tenant"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	discoverEvery = 10 * time.Second
	// sharedConnections is the size of the pool for each database.
	sharedConnections = 10
)

// supervisor runs the outboxes of a configuration with an outboxes list. It starts and stops them as they come and go,
// and owns what they share.
type supervisor struct {
	o           Options
	log         *slog.Logger
	registry    *prometheus.Registry
	registerers []prometheus.Registerer // the registry, and a service's
	refused     prometheus.Gauge
	slots       abandonedSlots
	logins      settings.Logins
	shared      *share.Set
	tables      roster.TableOwners
	discovery   *condition.Tracker
	running     sync.WaitGroup
	host        *host // set for an embedded relay

	mu       sync.Mutex
	outboxes map[string]*supervised // until they have stopped
	problems []string               // of the roster
}

func newSupervisor(o Options) *supervisor {
	o = o.withDefaults()
	s := &supervisor{o: o, log: o.Logger.With("relay", o.Config.Relay.Name), registry: prometheus.NewRegistry(), outboxes: map[string]*supervised{},
		slots: newAbandonedSlots(), shared: &share.Set{Connections: sharedConnections}, discovery: condition.NewTracker(),
		refused: prometheus.NewGauge(prometheus.GaugeOpts{Name: "outbox_discovery_problems",
			Help: "Number of discover entries whose latest search failed, plus the number of refused tenants."})}
	s.registerers = []prometheus.Registerer{s.registry}
	return s
}

func (s *supervisor) run(ctx context.Context) error {
	unregister, err := s.register(nil, s.refused, s.slots.retained)
	if err != nil {
		return registrationError("outboxes", err)
	}
	defer unregister()
	shown := endpoints.Options{Metrics: s.registry, Log: s.log, Condition: s.discovery.Get, Outboxes: s.conditions}
	p := process{shown: shown, console: s.startConsole, host: s.host}
	return p.serve(ctx, s.o, func(ctx context.Context, address string) (string, error) {
		s.log.Info("postrider starting", "version", s.o.Version, "http", address, "entries", len(s.o.Config.Outboxes()))
		return "nothing is due for this relay", s.supervise(ctx)
	})
}

// supervise returns once ctx has ended, or with UntilDrained every outbox has, and all have stopped.
func (s *supervisor) supervise(ctx context.Context) error {
	list := roster.New(s.o.Config)
	list.Works = func(name string) bool {
		o := s.find(name)
		return o == nil || !o.tableIsGone()
	}
	for _, e := range s.o.Config.Outboxes() {
		if e.LogOnly() && e.Discover != (config.Discover{}) {
			s.log.Warn("a new tenant's log is read only once it is discovered; an event whose row is deleted before then is never published",
				"entry", e.Label, "advice", diagnosis.Say("keep a new tenant's rows until ").Run("postrider status").Say(" shows that it has a relay"))
		}
	}
	s.reconcile(ctx, list) // a listed outbox does not wait for any discovery
	s.o.Notify("READY=1")
	discovered := newLatch()
	defer task.Background(ctx, discovered.then(s.watchStart))()
	var problems []error
	for ctx.Err() == nil {
		if list.Discover(ctx); ctx.Err() == nil {
			problems = s.reconcile(ctx, list)
			s.showDiscovery(problems)
			discovered.open()
			s.checkSlots(ctx, list)
		}
		if s.o.UntilDrained {
			break
		}
		task.Sleep(ctx, discoverEvery)
	}
	s.running.Wait()
	if !s.o.UntilDrained {
		return nil
	}
	if ctx.Err() != nil {
		var held []error
		for _, o := range s.all() {
			if err := o.failures.Explain(ctx, o.cfg.Outbox.Name); err != nil {
				held = append(held, fmt.Errorf("outbox %s: %w", o.cfg.Outbox.Name, err))
			}
		}
		return cmp.Or(errors.Join(held...), fmt.Errorf("stopped before the outboxes were drained: %w", context.Cause(ctx)))
	}
	for _, o := range s.all() {
		if err := o.failure(); err != nil {
			problems = append(problems, fmt.Errorf("outbox %s: %w", o.cfg.Outbox.Name, err))
		}
	}
	return errors.Join(problems...)
}

// showDiscovery decides whether a process without outboxes is ready. It may simply have no tenants yet.
func (s *supervisor) showDiscovery(problems []error) {
	if i := slices.IndexFunc(problems, func(err error) bool { return !errors.Is(err, roster.ErrNoMatch) }); i >= 0 {
		s.discovery.Enter(condition.Starting, "", problems[i])
	} else {
		s.discovery.Run(nil)
	}
}

// reconcile makes the running outboxes those of the roster, and returns its problems.
func (s *supervisor) reconcile(ctx context.Context, list *roster.Roster) []error {
	outboxes, problems := list.List(false)
	s.report(problems)
	s.mu.Lock()
	defer s.mu.Unlock()
	unwanted := maps.Clone(s.outboxes)
	var starting []roster.Outbox
	arrivals := map[*config.OutboxEntry]*tenant.Arrivals{}
	for _, o := range outboxes {
		switch current := s.outboxes[o.Outbox.Name]; {
		case o.Vanished && (current == nil || current.tableIsGone()):
			list.Forget(o)
		case current == nil:
			if starting = append(starting, o); o.Entry != nil {
				arrivals[o.Entry] = cmp.Or(arrivals[o.Entry], &tenant.Arrivals{Entry: *o.Entry, Locator: verify.Locator})
				tenant := store.Target{Config: o.Config, Cluster: cluster.New(o.Kafka, &s.logins, nil)}.Sharing(s.shared)
				arrivals[o.Entry].Tenants = append(arrivals[o.Entry].Tenants, tenant)
			}
		case current.o.Config == &o.Config: // otherwise its successor starts once it has stopped
			delete(unwanted, o.Outbox.Name)
		}
	}
	for _, o := range starting {
		s.outboxes[o.Outbox.Name] = s.start(ctx, o, arrivals[o.Entry])
	}
	for _, o := range unwanted {
		o.retire()
	}
	return problems
}

// report logs the problems that are new.
func (s *supervisor) report(problems []error) {
	known := s.rosterProblems()
	var now []string
	for _, p := range problems {
		if now = append(now, p.Error()); !slices.Contains(known, p.Error()) {
			s.log.Error("not every tenant can be relayed; running outboxes continue", "error", p)
		}
	}
	s.refused.Set(float64(len(now)))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.problems = now
}

func (s *supervisor) rosterProblems() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.problems
}

// all returns the outboxes by name.
func (s *supervisor) all() []*supervised {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Values(s.outboxes), func(a, b *supervised) int { return strings.Compare(a.cfg.Outbox.Name, b.cfg.Outbox.Name) })
}

func (s *supervisor) find(name string) *supervised {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.outboxes[name]
}

func (s *supervisor) conditions() map[string]condition.Condition {
	conditions := map[string]condition.Condition{}
	for _, o := range s.all() {
		conditions[o.cfg.Outbox.Name] = o.condition.Get()
	}
	return conditions
}

// register adds collectors to every registry, or to none.
func (s *supervisor) register(labels prometheus.Labels, collectors ...prometheus.Collector) (unregister func(), err error) {
	var undo []func()
	unregister = func() {
		for _, f := range undo {
			f()
		}
	}
	for _, r := range s.registerers {
		r = prometheus.WrapRegistererWith(labels, r)
		for _, c := range collectors {
			if err := r.Register(c); err != nil {
				unregister()
				return nil, err
			}
			undo = append(undo, func() { r.Unregister(c) })
		}
	}
	return unregister, nil
}
