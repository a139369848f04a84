package run

import (
	"context"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/store/logonly"
)

// openTable is the database's side of a relay.
type openTable struct {
	store.Outbox
	reader   *logonly.Reader // It is nil in the marking modes.
	lanes    *ownedLanes
	refusals diagnosis.List // They apply only to a first start.
	release  func()         // It lets another outbox of the process have the table.
}

// open waits for the database. From then on the metrics and the console show the backlog, whether or not Kafka answers.
func (a *app) open(ctx context.Context) (_ *openTable, err error) {
	table := &openTable{lanes: newOwnedLanes()}
	if table.Outbox, err = a.openOutbox(ctx); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			a.close(table)
		}
	}()
	a.access.loggedIn = true
	if a.claimTable != nil {
		if table.release, err = a.claimTable(ctx, table.Queue()); err != nil {
			return nil, err
		}
	}
	if table.refusals, err = store.Refusals(ctx, a.cfg, table.Outbox); err != nil {
		return nil, err
	}
	if err := preflight.Refuse(table.refusals, false); err != nil {
		return nil, err
	}
	for _, warning := range table.Queue().Diagnoses().Warnings() {
		a.log.Warn("outbox table warning", "warning", warning)
	}
	if table.reader, err = a.openLogReader(ctx, table.Outbox); err != nil {
		return nil, err
	}
	if table.reader == nil { // The notices would describe the parked table.
		for _, notice := range table.Queue().Diagnoses().Notices() {
			a.log.Info("outbox table notice", "notice", notice)
		}
	}
	a.metrics.Watch(table.Queue(), a.log)
	a.table.Store(table)
	return table, nil
}

func (a *app) close(table *openTable) {
	a.table.Store(nil)
	a.metrics.Watch(nil, a.log)
	if table.reader != nil {
		table.reader.Close()
	}
	if table.release != nil {
		table.release()
	}
	_ = table.Close()
}

// openOutbox takes turns with the process's other outboxes, since each attempt opens a connection outside the pool.
func (a *app) openOutbox(ctx context.Context) (outbox store.Outbox, err error) {
	turn := func() func() { return a.cfg.Shared.Turn(ctx, "open "+dburl.Scope(a.cfg.StoreURL())) }
	done := turn() // This precedes await, which would take the queue for a silent server.
	err = a.await(ctx, condition.Database, func(ctx context.Context) error {
		if done == nil {
			done = turn()
		}
		defer func() { done(); done = nil }()
		outbox, err = store.Open(ctx, a.withLanes, store.Relay)
		return err
	})
	return outbox, err
}

// openLogReader returns nil in the marking modes.
func (a *app) openLogReader(ctx context.Context, outbox store.Outbox) (*logonly.Reader, error) {
	r := &logonly.Reader{Config: a.cfg, Snapshot: a.cfg.Relay.Snapshot, Condition: a.condition, Metrics: a.metrics, Tracer: a.tracer, Logger: a.log}
	err := a.awaitStep(ctx, condition.Database, "opening the change log", func(ctx context.Context) (err error) {
		r.LogReader, err = outbox.OpenLog(ctx, a.log)
		return err
	})
	if err != nil || r.LogReader == nil {
		return nil, err
	}
	if a.access.lost.Load() { // Joining the group at each attempt would interrupt a relay that can read the log.
		if err := a.awaitStep(ctx, condition.Database, "checking the privileges", r.CheckPrivileges); err != nil {
			r.Close()
			return nil, err
		}
	}
	if r.Snapshot == config.SnapshotNever && a.arrivals != nil {
		if seq, _, err := r.State(ctx); seq == 0 && err == nil && a.arrivals.CreatedSinceStart(ctx, a.cfg) {
			r.Snapshot = config.SnapshotInitial
		}
	}
	return r, nil
}
