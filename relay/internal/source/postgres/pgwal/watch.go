package pgwal

import (
	"context"
	"fmt"

	"github.com/jackc/pglogrepl"
)

func (l *walLog) Watch(ctx context.Context, ready, committed func()) error {
	t, s, err := l.inspect(ctx)
	if err != nil {
		return err
	}
	if err := l.publish(ctx, t, s); err != nil {
		return err
	}
	c, err := l.connect(ctx, watchTimeouts)
	if err != nil {
		return err
	}
	defer c.close()
	w := &watcher{log: l, session: c, origin: s.origin, slot: fmt.Sprintf("%s_tmp%d", l.name, c.pid), committed: committed}
	lsn, _, err := l.createSlot(ctx, c, w.slot, pglogrepl.CreateReplicationSlotOptions{Temporary: true, SnapshotAction: "NOEXPORT_SNAPSHOT"})
	if err != nil {
		return err
	}
	c.confirm(lsn)
	if err := c.start(ctx, w.slot, l.name, lsn); err != nil {
		return err
	}
	ready()
	return c.run(ctx, w)
}

// watcher decodes no rows and confirms everything that it sees.
type watcher struct {
	log       *walLog
	session   *session
	origin    origin
	slot      string
	committed func()
	inserted  bool
}

func (w *watcher) message(_ context.Context, x pglogrepl.XLogData) error {
	switch pglogrepl.MessageType(x.WALData[0]) {
	case pglogrepl.MessageTypeInsert:
		w.inserted = true
	case pglogrepl.MessageTypeCommit:
		w.session.confirm(x.WALStart)
		if w.inserted {
			w.inserted = false
			w.committed()
		}
	}
	return nil
}

func (w *watcher) keepalive(lsn pglogrepl.LSN) { w.session.confirm(lsn) }

func (w *watcher) check(ctx context.Context) error {
	s, err := w.log.state(ctx, w.slot)
	switch {
	case err != nil:
		return err
	case !s.slotExists:
		return fmt.Errorf("replication slot %s no longer exists", w.slot)
	case s.origin != w.origin:
		return fmt.Errorf("table %s or publication %s has changed", s.table, w.log.name)
	}
	return combine(s.checkServer(), s.checkComplete())
}
