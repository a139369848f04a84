package services

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testport"
)

// maxDelay is the relays' consumers.max_delay.
const maxDelay = 10 * time.Second

// fleet is an outbox with two relays, a declared group in each language, and their monitoring.
type fleet struct {
	*world
	python, spring, golang *subscriber
	relays                 []*process
	classic, native        *prometheus // They differ in the form of histogram that they scrape.

	began time.Time
	fired []string // These are all the alerts that the test has caused, each as "NAME GROUP".
}

// subscriber is a service with a database and a group of its own that reads the fleet's topic.
type subscriber struct {
	*world
	topic   string   // This is the environment variable that names the topic.
	replica *process // This is the newest one.
}

// variant lets the Go shop's consumer stay stopped, and has the others give an event up soon.
func (s *subscriber) variant() variant {
	if s.language == "go" {
		return current
	}
	return impatient
}

func newFleet(t *testing.T) *fleet {
	prometheusBinary(t)
	f := &fleet{world: newWorld(t, "", "postgres")}
	f.create()
	f.python, f.spring, f.golang = f.subscribe("python"), f.subscribe("spring"), f.subscribe("go")
	f.classic, f.native = f.startPrometheus(), f.startPrometheus("--enable-feature=native-histograms")
	f.startRelay()
	f.startRelay()
	f.load(partitions)
	f.awaitConsumed(f.declared()...)
	f.awaitSeries(`sum(outbox_consumer_checked) == 6 and on () sum(inbox_up) == 3`)
	f.awaitResolved() // OutboxRelayDown may have fired before the first scrape.
	f.began = time.Now()
	return f
}

func (f *fleet) declared() []*subscriber { return []*subscriber{f.python, f.spring, f.golang} }

func (f *fleet) monitors() []*prometheus { return []*prometheus{f.classic, f.native} }

func (f *fleet) subscribe(language string) *subscriber {
	s := &subscriber{world: newWorld(f.t, language, "postgres"), topic: "ORDERS_TOPIC=" + f.name}
	s.name += "_" + language
	s.create()
	s.replica = s.start(s.variant(), s.topic)
	return s
}

// startRelay starts a relay that declares the three groups and any others.
func (f *fleet) startRelay(groups ...string) {
	for _, s := range f.declared() {
		groups = append(groups, s.name)
	}
	cmd, address := f.postriderCommand("run"), testport.Reserve(f.t).String()
	cmd.Env = append(cmd.Env, "POSTRIDER_HTTP_LISTEN="+address,
		"POSTRIDER_CONSUMERS_GROUPS="+strings.Join(groups, ","), "POSTRIDER_CONSUMERS_MAX_DELAY="+maxDelay.String())
	relay := f.run(cmd)
	relay.address = address
	relay.awaitServing()
	f.relays = append(f.relays, relay)
	f.discover()
}

// launchReplica starts a replica without waiting for it, so that Prometheus can see it start.
func (f *fleet) launchReplica(s *subscriber) {
	s.replica = s.launch(s.variant(), s.topic)
	f.discover()
}

func (f *fleet) stop(p *process) {
	p.end(syscall.SIGTERM)
	f.discover()
}

func (f *fleet) discover() {
	for _, p := range f.monitors() {
		p.discover(map[string][]*process{"relay": f.relays, "service": slices.Concat(f.python.processes, f.spring.processes, f.golang.processes)})
	}
}

func (f *fleet) awaitConsumed(subscribers ...*subscriber) {
	f.t.Helper()
	f.await("the relays", func() bool { return f.count("outbox_events WHERE status <> 'SENT' AND event_id <> 'reminder'") == 0 })
	records := f.records(f.name)
	for _, s := range subscribers {
		s.await("the offsets of "+s.name, func() bool { return s.committed(records...) })
	}
}

// awaitSeries waits until a query returns something.
func (f *fleet) awaitSeries(expr string) {
	f.t.Helper()
	for _, p := range f.monitors() {
		f.await(expr, func() bool { return len(p.query(expr)) > 0 })
	}
}

// awaitPanels waits until each query of these panels returns a positive number.
func (f *fleet) awaitPanels(titles ...string) {
	f.t.Helper()
	for _, title := range titles {
		for _, expr := range f.panel(title) {
			f.awaitSeries("(" + expr + ") > 0")
		}
	}
}

func (f *fleet) awaitAlert(name, group string) {
	f.t.Helper()
	f.fired = append(f.fired, strings.TrimSpace(name+" "+group))
	f.awaitSeries(fmt.Sprintf(`ALERTS{alertstate="firing", alertname=%q, group=%q}`, name, group))
}

// awaitResolved waits until no alert fires, and none about a consumer is pending.
func (f *fleet) awaitResolved() {
	f.t.Helper()
	f.awaitSeries(`absent(ALERTS{alertstate="firing"} or ALERTS{group!=""})`)
}

// requireHistory holds that the awaited alerts have fired, each as one series, and that no other ever has.
func (f *fleet) requireHistory() {
	f.t.Helper()
	for _, p := range f.monitors() {
		expr := fmt.Sprintf(`count_over_time(ALERTS{alertstate="firing"}[%dms])`, time.Since(f.began).Milliseconds())
		require.Equal(f.t, slices.Sorted(slices.Values(f.fired)), p.query(expr, "alertname", "group"))
	}
}
