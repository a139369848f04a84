package store

import (
	"context"
	"sync"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/db/position"
	"github.com/postrider/postrider/relay/internal/lineage"
	"github.com/postrider/postrider/relay/internal/table"
)

// Pin keeps a relay on the server where it began. Relays otherwise take any server at their address for a failover, which is
// wrong on a developer's machine, where a port-forward can replace a stopped container.
type Pin struct {
	// Broken is called if another server has answered, and returns the error for the read.
	Broken func() error

	mu      sync.Mutex
	server  lineage.Binding
	witness position.Witness // A restarted server is recognized by this row.
}

// Hold checks a table that a marking relay has opened, now and after each read. The first call chooses the server.
func (p *Pin) Hold(ctx context.Context, opened relay.Store) error {
	s := opened.(*table.Store)
	t := markedTable{position.ServerOf(s), s}
	table.CheckFetches(s, func(ctx context.Context) error { return p.check(ctx, t) })
	return p.check(ctx, t)
}

// Saw records an event of the pinned table.
func (p *Pin) Saw(e *relay.Event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.witness = position.WitnessOf(string(e.Row), e.ID, e.AggregateID)
}

func (p *Pin) check(ctx context.Context, t markedTable) error {
	origin, err := t.Origin(ctx)
	if err != nil {
		return err
	}
	p.mu.Lock()
	server, witness := p.server, p.witness
	p.mu.Unlock()
	if server.Origin != nil && server.Origin.SameServer(origin) {
		return nil
	}
	now := lineage.Binding{Origin: &origin}
	if now.Table, err = t.Identity(ctx); err != nil {
		return err
	}
	if server.Origin != nil {
		if continues, err := t.Continues(ctx, witness); err != nil {
			return err
		} else if !continues || witness == (position.Witness{}) || !mayBeRestart(server, now) {
			return p.Broken()
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.server = now
	return nil
}
