package pgwal

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pglogrepl"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/task"
)

func (l *walLog) Init(ctx context.Context, snapshot func([]*event.Event) error) (cdc.Position, error) {
	t, s, err := l.inspect(ctx)
	if err != nil {
		return cdc.Position{}, err
	}
	if err := s.checkSlotOwner(); err != nil {
		return cdc.Position{}, err
	}
	action := "NOEXPORT_SNAPSHOT"
	if snapshot != nil {
		action, err = "EXPORT_SNAPSHOT", l.checkSnapshot(ctx, t)
	}
	if err := combine(l.publish(ctx, t, s), l.checkColumns(ctx, t), err); err != nil {
		return cdc.Position{}, err
	}
	table, err := l.layout(ctx, t.OID) // before the slot, so that no change falls between the two
	if err != nil {
		return cdc.Position{}, err
	}
	c, err := l.connect(ctx, durableTimeouts)
	if err != nil {
		return cdc.Position{}, err
	}
	defer c.close()
	if err := l.Drop(ctx); err != nil {
		return cdc.Position{}, err
	}
	lsn, exported, err := l.createSlot(ctx, c, l.name, pglogrepl.CreateReplicationSlotOptions{SnapshotAction: action})
	if err != nil {
		return cdc.Position{}, err
	}
	if snapshot != nil {
		// After a failure only the caller knows whether it is still the leader and may drop the slot.
		if err := l.snapshot(ctx, t, exported, snapshot); err != nil {
			return cdc.Position{}, fmt.Errorf("snapshot table %s: %w", t.Name, err)
		}
	}
	start := position{origin: s.origin, lsn: lsn}.encode()
	start.Table = table.String()
	return start, nil
}

func (l *walLog) createSlot(ctx context.Context, c *session, name string, o pglogrepl.CreateReplicationSlotOptions) (lsn pglogrepl.LSN, snapshot string, err error) {
	slow := time.AfterFunc(5*time.Second, func() {
		details := []any{"slot", name}
		if w, _ := l.slotWait(ctx, name); w != nil {
			details = append(details, "reason", w.Obstacle)
		}
		l.options.Logger.Warn("creating the replication slot is waiting for open write transactions; see pg_stat_activity and pg_prepared_xacts", details...)
	})
	defer slow.Stop()
	o.Mode = pglogrepl.LogicalReplication
	if !o.Temporary && c.hasFailoverSlots() {
		o.SnapshotAction = map[string]string{"EXPORT_SNAPSHOT": "(SNAPSHOT 'export', FAILOVER true)", "NOEXPORT_SNAPSHOT": "(SNAPSHOT 'nothing', FAILOVER true)"}[o.SnapshotAction]
	}
	slot, err := pglogrepl.CreateReplicationSlot(ctx, c.conn, name, "pgoutput", o)
	if err != nil {
		return 0, "", l.explainLimits(ctx, fmt.Errorf("create replication slot %s: %w", name, err))
	}
	if !o.Temporary {
		l.warnOfPatroni(ctx)
	}
	lsn, err = pglogrepl.ParseLSN(slot.ConsistentPoint)
	return lsn, slot.SnapshotName, err
}

// checkSlotOwner protects the slot of another outbox with the same name in this database.
func (s *state) checkSlotOwner() error {
	if !s.slotExists || s.otherTable == "" {
		return nil
	}
	return setupError(diagnosis.Conflict,
		fmt.Sprintf("replication slot %s serves table %s", s.slot, s.otherTable),
		diagnosis.Say("choose another outbox.name\nor, if that outbox is retired and its unpublished events may be lost: ").SQL("ALTER PUBLICATION "+s.slot+" DROP TABLE "+s.otherTable))
}

// Drop keeps the publication: it retains nothing, and the relay may lack the privilege to create it again.
func (l *walLog) Drop(ctx context.Context) error {
	s, err := l.slotState(ctx, l.name)
	if err != nil {
		return err
	}
	if err := s.checkSlotOwner(); err != nil {
		return err
	}
	err = l.displacing(ctx, func() error {
		return l.exec(ctx, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = $1 AND database = current_database()", l.name)
	})
	if err != nil && db.SQLState(err) != codeUndefinedObject {
		return fmt.Errorf("drop replication slot %s: %w", l.name, err)
	}
	return nil
}

// displacing runs use, and if the durable slot is taken, ends its holder's session and tries again.
func (l *walLog) displacing(ctx context.Context, use func() error) error {
	for attempt := 0; ; attempt++ {
		if err := use(); db.SQLState(err) != codeInUse || attempt == 8 {
			return err
		}
		terminate := fmt.Sprintf("SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = '%s'", l.name)
		if err := l.exec(ctx, terminate); db.SQLState(err) == codePrivilege {
			// Worth waiting for: the server times a dead holder out.
			return setupError(diagnosis.Unreachable, "replication slot "+l.name+" is held by another user's session", diagnosis.SQL(terminate))
		} else if err != nil {
			return err
		}
		// The holder takes a moment to exit, and PostgreSQL 13 cannot wait for that.
		if !task.Sleep(ctx, 25*time.Millisecond<<attempt) {
			return ctx.Err()
		}
	}
}
