package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/engine/gate"
	"github.com/postrider/postrider/relay/internal/event"
)

// This file connects the store to the gate, which decides what blocks a key. The gate
// has its own types for rows, and the functions at the end convert them.

// snapshot tells a Fetch which rows to skip, and which keys are blocked or have reopened.
func (p *poller) snapshot(f *event.Fetch) gate.Snapshot {
	s := p.gate.Snapshot(f.HeadsOnly)
	if s.Version != p.blockedVersion {
		p.blocked, p.blockedVersion = appendBlocked(make([]event.Blocked, 0, len(s.Blocked)), s.Blocked), s.Version
	}
	f.Busy, f.Blocked, f.Reopened = convertRows[event.RowID](s.Skip), p.blocked, appendBlocked(nil, s.Reopened)
	return s
}

// maxBlockingRows bounds the blocking rows that are loaded. It exceeds MaxBlockedKeys, because the events in flight at
// that limit may still fail, and the relay must be able to restart afterwards.
func (r *Relay) maxBlockingRows() int {
	return r.o.MaxBlockedKeys + r.budget.Limit().Events + len(r.o.Flows)*newLateEvents(r.o).maxEvents
}

// loadBlockingRows rebuilds the gate from the table at startup.
func (r *Relay) loadBlockingRows(ctx context.Context) error {
	ds, err := readBlockingRows(ctx, r.o.Store, r.maxBlockingRows())
	if err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	r.gate.AddBarriers(blockingRows(ds))
	return nil
}

// readBlockingRows lists the rows that block their keys. With more than bound of them, an operator must act.
func readBlockingRows(ctx context.Context, store event.Store, bound int) ([]event.Doubt, error) {
	ds, err := store.Doubts(ctx, bound+1)
	// Claims expire without an operator, so they do not count against the bound.
	for limit := bound + 1; err == nil && len(ds) == limit && len(ds)-countClaims(ds) <= bound; {
		limit *= 2
		ds, err = store.Doubts(ctx, limit)
	}
	if err != nil {
		return nil, fmt.Errorf("read the blocking events: %w", err)
	}
	if len(ds)-countClaims(ds) > bound {
		return nil, diagnosis.Conflict.New("outbox",
			fmt.Sprintf("more than %d events are FAILED or DEAD and block their keys", bound)).
			Say("fix the cause and retry them (").Run("postrider events list --status DEAD").Say(")\n" +
			"or give up the order of their keys with relay.retry.on_dead: skip")
	}
	return ds, nil
}

func countClaims(ds []event.Doubt) (n int) {
	for _, d := range ds {
		if d.State == event.StateSending {
			n++
		}
	}
	return n
}

// reloadBlockingRows gives the gate all blocking rows of the table. The caller holds the owner's readLock.
func (p *poller) reloadBlockingRows(ctx context.Context) ([]event.Doubt, error) {
	ds, err := p.store.Doubts(ctx, p.owner.maxBlockingRows)
	if err == nil {
		p.gate.AddBarriers(blockingRows(ds))
	}
	return ds, err
}

// Blocking rows are rechecked this often, and this many at a time.
const (
	recheckEvery = 2 * time.Second
	recheckRows  = 1000
)

// recheckBlockingRows periodically asks whether rows still block their keys: an operator may have discarded, deleted or
// repaired them.
func (p *poller) recheckBlockingRows(ctx context.Context, now time.Time) error {
	if now.Sub(p.recheckedAt) < recheckEvery && !p.gate.NeedsCheck() {
		return nil
	}
	rows := p.gate.RowsToCheck(recheckRows)
	if len(rows) > 0 {
		still, err := p.store.StillBlocking(ctx, convertRows[event.RowID](rows))
		if err != nil {
			return err
		}
		p.gate.Checked(rows, convertRows[gate.RowID](still))
	}
	p.logSweep()
	p.recheckedAt = now
	return nil
}

// tooManyBlocked reports, and logs once, that MaxBlockedKeys is reached. Only heads are read until some keys reopen.
func (p *poller) tooManyBlocked() bool {
	over := p.gate.BlockedKeys() >= p.maxKeys
	if over && !p.overLimit {
		p.log.Error("too many keys are blocked by failed or dead events; new events are delayed",
			"blocked_keys", p.maxKeys,
			"hint", diagnosis.Say("list them with ").Run("postrider events list --status FAILED,DEAD").Say(", then fix the cause and retry them; "+
				"relay.retry.on_dead: skip would give up the order of their keys"))
	}
	p.overLimit = over
	return over
}

// logAhead warns once a minute while keys wait behind events that are dated ahead.
func (p *poller) logAhead(now time.Time) {
	if now.Sub(p.aheadLogged) < time.Minute {
		return
	}
	if ahead := p.store.HeldKeys().Summary(); ahead.Keys > 0 {
		p.aheadLogged = now
		p.log.Warn("an event is dated in the future without being scheduled; later events of its key wait until it is due",
			"event_id", ahead.EventID, "row", ahead.Row, "due_in", ahead.Wait.Round(time.Second).String(), "blocked_keys", ahead.Keys,
			"hint", diagnosis.Say("check the writer's clock and time zone, outbox.time_zone and outbox.schedule_margin; "+
				"to list such events: ").Run("postrider events list --status AHEAD"))
	}
}

func appendBlocked(to []event.Blocked, keys []gate.KeyRow) []event.Blocked {
	for _, k := range keys {
		to = append(to, event.Blocked{Key: k.Key, Head: event.RowID(k.Row)})
	}
	return to
}

func convertRows[To, From ~string](rows []From) []To {
	converted := make([]To, len(rows))
	for i, row := range rows {
		converted[i] = To(row)
	}
	return converted
}

// blockingRows leaves out rows without a key, which block nothing.
func blockingRows(ds []event.Doubt) []gate.BlockingRow {
	rows := make([]gate.BlockingRow, 0, len(ds))
	for _, d := range ds {
		if !d.Keyless {
			rows = append(rows, gate.BlockingRow{Row: gate.RowID(d.Row), Key: d.Key, State: gate.State(d.State), Created: d.CreatedAt})
		}
	}
	return rows
}
