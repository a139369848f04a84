package overview

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/doctor"
	"github.com/postrider/postrider/relay/internal/store"
)

const countBound = 10_000

// Backlog counts the unsent events of the whole table; in log-only mode, of the parked table.
type Backlog struct {
	Pending          event.Count `json:"pending"` // NEW, SENDING and FAILED
	Scheduled        event.Count `json:"scheduled"`
	Failed           event.Count `json:"failed"`
	Dead             event.Count `json:"dead"`
	BlockedKeys      event.Count `json:"blocked_keys"`
	OldestPendingAge float64     `json:"oldest_pending_age_seconds"`

	counts     event.Counts
	datedAhead bool
}

// Lanes says which relays share the outbox.
type Lanes struct {
	Total        int               `json:"total"`
	Owned        int               `json:"owned"`
	RelayCount   int               `json:"relay_count"`
	StandbyCount int               `json:"standby_count"`
	Relays       []Owner           `json:"relays,omitempty"`
	Standbys     []control.Standby `json:"standbys,omitempty"`
	Lanes        []ops.Lane        `json:"lanes,omitempty"`
}

// Owner is a relay that owns at least one lane.
type Owner struct {
	Name  string `json:"name"`
	Host  string `json:"host"`
	Lanes int    `json:"lanes"`

	run string // distinguishes relays that share a name and a host
}

func (m *Monitor) withStore(ctx context.Context, f func(store.Queue) error) error {
	select {
	case m.storeTurn <- struct{}{}:
		defer func() { <-m.storeTurn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	queue, err := m.o.Store(ctx)
	if err != nil {
		return err
	}
	return f(queue)
}

// queryKafka connects for each query, so that no connection outlives the last viewer.
func (m *Monitor) queryKafka(ctx context.Context, f func(*kgo.Client) error) error {
	err := m.o.Config.Cluster.WithClient(ctx, f, kgo.DisableClientMetrics(), kgo.RetryTimeout(3*time.Second))
	if err != nil && ctx.Err() != nil { // the client would only say that it was closed
		return fmt.Errorf("check that Kafka is running at %s", m.o.Config.Kafka.Reveal()["bootstrap.servers"])
	}
	return err
}

func (m *Monitor) pingKafka(ctx context.Context) (struct{}, error) {
	return struct{}{}, m.queryKafka(ctx, func(client *kgo.Client) error { return cluster.PingAny(ctx, client.SeedBrokers(), &m.queries) })
}

func (m *Monitor) readBacklog(ctx context.Context) (Backlog, error) {
	var n event.Counts
	var ahead bool
	err := m.withStore(ctx, func(queue store.Queue) (err error) {
		if n, err = queue.Counts(ctx, countBound); err == nil {
			ahead, err = ops.DatedAhead(ctx, queue, n.BlockedKeys)
		}
		return err
	})
	pending := event.Count{Value: n.New.Value + n.Sending.Value + n.Failed.Value, Exact: n.New.Exact && n.Sending.Exact && n.Failed.Exact}
	return Backlog{Pending: pending, Scheduled: n.Scheduled, Failed: n.Failed, Dead: n.Dead, BlockedKeys: n.BlockedKeys,
		OldestPendingAge: n.OldestPendingAge.Seconds(), counts: n, datedAhead: ahead}, err
}

func (m *Monitor) countUnknown(ctx context.Context) (n event.Count, err error) {
	m.backlog.await() // the backlog gets the connection first
	err = m.withStore(ctx, func(queue store.Queue) (err error) {
		n, err = queue.CountUnknown(ctx)
		return err
	})
	return n, err
}

func (m *Monitor) readLanes(ctx context.Context) (Lanes, error) {
	lanes, err := ops.DescribeLanes(ctx, m.o.Config)
	if err != nil {
		return Lanes{}, err
	}
	if backlog := m.backlog.await(); backlog.Value != nil && !backlog.Stale {
		_ = m.withStore(ctx, func(queue store.Queue) error { // the owners are useful without the database
			ops.AddLaneLag(ctx, queue, lanes, backlog.Value.counts)
			return nil
		})
	}
	out := groupByOwner(lanes)
	if out.Owned < out.Total {
		m.lanes.expire() // usually a rebalance, which is soon over
	}
	return out, nil
}

func groupByOwner(lanes []ops.Lane) Lanes {
	out := Lanes{Total: len(lanes), Lanes: lanes, Standbys: ops.Standbys(lanes)}
	for _, l := range lanes {
		if l.Relay == "" {
			continue
		}
		i := slices.IndexFunc(out.Relays, func(o Owner) bool { return o.run == l.Run && o.Host == l.Host })
		if i < 0 {
			i, out.Relays = len(out.Relays), append(out.Relays, Owner{Name: l.Relay, Host: l.Host, run: l.Run})
		}
		out.Relays[i].Lanes++
		out.Owned++
	}
	slices.SortStableFunc(out.Relays, func(a, b Owner) int { return cmp.Compare(a.Name, b.Name) })
	out.RelayCount, out.StandbyCount = len(out.Relays), len(out.Standbys)
	return out
}

func (m *Monitor) readLog(ctx context.Context) (store.SourceStatus, error) {
	return store.ShowSource(ctx, m.o.Config)
}

func (m *Monitor) diagnose(ctx context.Context) (preflight.Report, error) {
	o := doctor.Options{Config: m.o.Config, Connect: m.o.Connect, MaxAge: delayedAfter, Listed: m.o.Listed, Invocation: m.o.Invocation,
		OwnTopicsOnly: true, Periodic: true, Watcher: m.o.Watcher, ListedSince: listedSince(), Relays: []condition.Status{m.o.Relay().Status()}}
	report, err := doctor.Run(ctx, o)
	return *report, err
}
