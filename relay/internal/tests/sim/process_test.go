//go:build synctests

package sim

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/engine"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/lanes"
	observers "github.com/postrider/postrider/relay/internal/observe/hooks"
	"github.com/postrider/postrider/relay/internal/source/drivers"
	"github.com/postrider/postrider/relay/internal/source/table"
	stores "github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/tests/clustertest"
	"github.com/postrider/postrider/relay/internal/tests/enginetest"
)

// process is one life of a relay.
type process struct {
	w     *world
	slot  int
	name  string
	link  *link
	store *store
	relay *engine.Relay
	stop  context.CancelFunc
	done  chan struct{}
	err   error // of Run; to be read after done

}

const outboxName = "orders"

// open starts a relay as package run does.
func (w *world) open(slot, life int) *process {
	relayName := fmt.Sprintf("relay-%d", slot)
	p := &process{w: w, slot: slot, name: fmt.Sprintf("%s.%d", relayName, life), done: make(chan struct{})}
	p.link = newLink(w, p.name)
	ctx, cancel := context.WithCancel(context.Background())
	p.stop = cancel
	inner := w.openStore(ctx, relayName)
	p.store = newStore(p, inner)
	o := engine.Options{
		Store: p.store, Claim: event.ClaimLanes, LaneCount: w.lanes, OnDead: w.onDead,
		Retry: event.Backoff{Initial: time.Second, Max: 4 * time.Second, MaxAttempts: w.attempts},
		Batch: w.batch, DrainTimeout: w.drain, Hooks: hooks{p}, Logger: w.log.logger(p.name),
	}
	if w.deadTopic {
		o.DeadLetterTopic = deadTopic
	}
	p.connect(ctx, relayName, inner, &o)
	p.relay = enginetest.New(o)
	w.log.add(p.name, "starts")
	go func() {
		defer close(p.done)
		defer p.startTailing(ctx, inner)()
		p.err = p.relay.Run(ctx)
		w.log.add(p.name, "has ended", p.err)
	}()
	return p
}

// openStore tries again while a service's slow transaction holds the database, as package run does.
func (w *world) openStore(ctx context.Context, relayName string) *table.Store {
	defaults := config.Default()
	for tries := 1; ; tries++ {
		store, err := table.Open(ctx, drivers.Connect, event.StoreOptions{
			URL: "sqlite:" + w.path, Name: outboxName, Relay: relayName, Table: defaults.Table(), Claim: event.ClaimLanes, Lanes: w.lanes, OnDead: w.onDead,
		})
		if err == nil {
			return store
		}
		require.Less(w.t, tries, 20, "the database does not open: %v", err)
		time.Sleep(time.Second)
	}
}

// connect gives the relay its way to Kafka, from a configuration and through the functions that package run calls.
func (p *process) connect(ctx context.Context, relayName string, inner *table.Store, o *engine.Options) {
	w := p.w
	seeds := make([]string, w.brokers)
	for i := range seeds {
		seeds[i] = brokerAddress(i)
	}
	props := w.groupProperties(relayName, map[string]string{"bootstrap.servers": strings.Join(seeds, ","), "request.timeout.ms": "4000"})
	for _, p := range w.properties {
		props[p[0]] = p[1]
	}
	cfg := &stores.Target{Config: config.Default(), Cluster: clustertest.Access(w.t, props)}
	cfg.Database.URL, cfg.Outbox.Name = config.NewSecret("sqlite:"+w.path), outboxName
	cfg.Relay.Name, cfg.Relay.Lanes, cfg.Relay.Flows, cfg.Relay.SessionTimeout = relayName, int(w.lanes), w.flows, w.session
	if w.atLeastOnce {
		cfg.Relay.Delivery = config.AtLeastOnce
	} else if w.txnV1 {
		cfg.Relay.TransactionProtocol = config.TransactionsV1
	}
	site, err := stores.NewSite(ctx, cfg, inner, nil)
	require.NoError(w.t, err)
	group := stores.MemberOptions(cfg, site)
	group.Lanes = lanes.Options{DrainTimeout: w.drain, Standbys: lanes.Standbys{MinActive: w.relays}}
	if p.slot >= w.olderRelays {
		group.Facts = new(stores.FactOptions(cfg))
		group.Facts.DeadLetterTopic = deadTopic
	}
	publisher, err := cfg.Cluster.Publisher(ctx, conn.Options{Logger: o.Logger, Dial: p.link.dial}, &group, w.flows)
	require.NoError(w.t, err)
	o.Lanes, o.SpreadFrom = publisher.Group, w.spreadFrom
	o.Hooks = observers.Set{Hooks: o.Hooks, Observers: []observers.Observer{site}}
	for _, flow := range publisher.Flows {
		o.Flows = append(o.Flows, flow)
	}
}

// kill takes the process away: its connections vanish, and whatever it still does, nobody hears of it.
func (p *process) kill() {
	p.w.log.add(p.name, "KILLED")
	p.link.kill()
	p.store.kill()
	p.stop()
	p.w.rest.Go(func() { <-p.done })
}

// end stops the process cleanly.
func (p *process) end() {
	w := p.w
	w.log.add(p.name, "is stopped")
	began := time.Now()
	p.stop()
	limit := w.drain + 30*time.Second
	select {
	case <-p.done:
	case <-time.After(limit):
		w.fail("%s did not end within %s of its stop: %+v", p.name, limit, p.relay.Status())
		p.kill()
		return
	}
	if p.err != nil {
		w.fail("%s: a clean stop ended with an error: %v", p.name, p.err)
	}
	if took := time.Since(began); took > 4*time.Second && w.isOver() {
		w.fail("P7: %s took %s to stop with nothing to do", p.name, took)
	}
}

// pause lets the process stand still.
func (p *process) pause(d time.Duration) {
	p.w.log.add(p.name, "stands still", d)
	p.link.pause(d)
}

// idle lets the process work. It may end only when it is told to.
func (p *process) idle(d time.Duration) {
	select {
	case <-p.link.died:
	case <-p.done:
		p.w.fail("%s: Run ended by itself: %v", p.name, p.err)
	case <-time.After(max(0, d)):
	}
}

// slot runs relay after relay in one place until the span is over, and returns the last, which runs.
func (w *world) slot(slot int) *process {
	stops := w.stopsOf(slot)
	for life := 0; ; life++ {
		d := w.draw("life", slot, life)
		p := w.open(slot, life)
		left := func() time.Duration { return w.span - w.now() }
		for w.pauses > 0 && left() > 0 {
			next := d.after(w.pauses)
			if next >= left() || next >= d.after(w.kills+stops) {
				break
			}
			p.idle(next)
			p.pause(min(d.upTo(2*w.session), left()))
		}
		ends := d.after(w.kills + stops)
		last := ends >= left()
		p.idle(min(ends, left()))
		switch {
		case p.link.isDead():
			p.kill()
		case last:
			return p
		case d.Float64()*(w.kills+stops) < w.kills:
			p.kill()
		default:
			p.end()
		}
		time.Sleep(min(d.upTo(10*time.Second), max(0, left())))
	}
}

// hooks listens to a relay.
type hooks struct{ p *process }

func (hooks) Sent(*event.Event, event.Receipt, time.Duration, time.Duration) {}
func (hooks) Lost(int)                                                       {}
func (hooks) Fenced(int)                                                     {}
func (hooks) Reclaimed(int)                                                  {}
func (hooks) LanesOwned(int)                                                 {}

func (h hooks) Failed(e *event.Event, f *event.Failure, next event.State) {
	h.p.w.log.add(h.p.name, "failed", e.ID, f.Class, f.Code, next)
	if next == event.StateDead {
		h.p.w.mu.Lock()
		defer h.p.w.mu.Unlock()
		h.p.w.wasDead[e.ID] = true
	}
}
