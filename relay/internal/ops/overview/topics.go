package overview

import (
	"context"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/table/sqlstore"
)

const topicsRefresh = 5 * time.Minute

// Topics returns those that the configuration names, a relay has published to, or the outbox's rows are routed to.
func (m *Monitor) Topics(ctx context.Context) []string {
	m.o.Traffic.mergeTopics(ops.ConfiguredTopics(&m.o.Config.Config))
	select {
	case m.topicsTurn <- struct{}{}:
		defer func() { <-m.topicsTurn }()
		if time.Since(m.topicsRead) > topicsRefresh && m.readTopics(ctx) && ctx.Err() == nil {
			m.topicsRead = time.Now()
		}
	case <-ctx.Done():
	}
	return m.o.Traffic.mergeTopics(nil)
}

// readTopics reports false if the database failed. Running out of time is no failure, or a slow table would be
// queried by every request.
func (m *Monitor) readTopics(ctx context.Context) (done bool) {
	ctx, cancel := context.WithTimeout(ctx, ops.TimeLimit(lookupTimeout))
	defer cancel()
	m.withEvents(ctx, func(browse ops.Browse) {
		recent, err := ops.RecentTopics(ctx, &m.o.Config.Config, browse, lookupTimeout/3)
		known := m.o.Traffic.mergeTopics(recent)
		if done = err == nil; done {
			m.o.Traffic.mergeTopics(ops.DeadLetteredTopics(ctx, m.o.Config, browse, known, ""))
		}
	})
	return done || ctx.Err() != nil
}

// FindTopicsOf looks for the outbox's topics among a group's dead-letter records, and reports whether Topics has grown.
func (m *Monitor) FindTopicsOf(ctx context.Context, group string) bool {
	ctx, cancel := context.WithTimeout(ctx, ops.TimeLimit(2*lookupTimeout))
	defer cancel()
	known := m.o.Traffic.mergeTopics(nil)
	m.withEvents(ctx, func(browse ops.Browse) {
		m.o.Traffic.mergeTopics(ops.DeadLetteredTopics(ctx, m.o.Config, browse, known, group))
	})
	return len(m.o.Traffic.mergeTopics(nil)) > len(known)
}

// withEvents does not call f if the table cannot be opened: the other topics are useful without the database.
func (m *Monitor) withEvents(ctx context.Context, f func(ops.Browse)) {
	if !m.o.Config.LogOnly() {
		f(func(ctx context.Context, filter relay.Filter, w sqlstore.Window) (page sqlstore.Listing, err error) {
			err = m.withStore(ctx, func(queue store.Queue) (err error) {
				page, err = queue.SQL().Browse(ctx, filter, w)
				return err
			})
			return page, err
		})
	} else if outbox, err := store.Open(ctx, m.o.Config, store.Read); err == nil { // the relay's store has only parked events
		defer func() { _ = outbox.Close() }()
		f(ops.BrowseRows(&m.o.Config.Config, outbox))
	}
}
