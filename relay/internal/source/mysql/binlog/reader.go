package binlog

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
)

// reader turns transactions into changes and tracks the position.
type reader struct {
	log      *log
	dump     *dump
	decoder  *decoder
	position position
	end      position                // of the log when the reader was opened
	safe     position                // up to here, commits no longer wait for a replica
	prepared map[string]*transaction // by XA id
	xaBytes  int                     // held by prepared transactions
	emit     func(context.Context, cdc.Batch) error
	table    string // position.table, formatted

	empty   map[tableName]bool // tables that were created or truncated, and not written since
	writers writers
	warned  time.Time

	recreated bool // The table was created again, and has had no insert since.

	// A scouting reader looks ahead for another one, and passes gaps.
	scouting bool
	seen     history
}

// history is what has happened to the table's rows, apart from inserts.
type history struct {
	replaced bool // the table was renamed, replaced or dropped
	deleted  bool
}

func (l *log) newReader(ctx context.Context, p position, emit func(context.Context, cdc.Batch) error) (*reader, error) {
	end, files, err := l.locate(ctx, p)
	if err != nil {
		return nil, err
	}
	if err := l.checkIdentity(ctx, p, end.server, files[0]); err != nil {
		return nil, err
	}
	p.done = p.done.Clone()
	p.table.idle, p.table.accepted = slices.Clone(p.table.idle), slices.Clone(p.table.accepted)
	if !p.table.known() {
		p.table.current = l.name
	}
	r := &reader{log: l, position: p, end: end, prepared: map[string]*transaction{}, emit: emit, table: p.table.String(), empty: map[tableName]bool{}}
	if r.decoder, err = l.newDecoder(ctx); err != nil {
		return nil, err
	}
	if r.dump, err = l.dumpAfter(ctx, p.done); err != nil {
		return nil, err
	}
	return r, nil
}

func (r *reader) caughtUp() bool { return r.position.done.Contain(r.end.done) }

// step reads one transaction, or one event between transactions.
func (r *reader) step(ctx context.Context) error {
	t, err := r.log.readTransaction(ctx, r.dump, r.position.table, visitor{insert: r.hold, written: r.written, statement: r.statement})
	if err != nil {
		return err
	}
	p := &r.position
	if t != nil {
		if err := r.awaitCommit(ctx, t); err != nil {
			return err
		}
		if err := r.apply(ctx, t); err != nil {
			return err
		}
	} else if r.log.table.MariaDB || p.server == r.end.server && !p.at.before(r.dump.at) {
		return nil // checkIdentity needs MariaDB's offset to be the end of a transaction
	}
	p.server, p.at = r.end.server, r.dump.at
	return r.emit(ctx, cdc.Batch{After: cdc.Position{Log: p.format(r.log.flavor) + anchor(p.server, p.at), Table: r.table}, CaughtUp: r.caughtUp()})
}

func (r *reader) hold(t *transaction, i insert) error {
	const overhead = 2048 // of the parsed event and its table map
	if t.size += len(rowImages(i.rows)) + overhead; t.size > r.log.holdBytes {
		t.held = nil
	} else {
		t.held = append(t.held, i)
	}
	return nil
}

func (r *reader) apply(ctx context.Context, t *transaction) (err error) {
	if t.gtid == "" {
		return lost("the transaction at %s has no GTID: gtid_mode was not ON", t.start)
	}
	prepared := r.prepared[t.xid]
	if prepared != nil {
		delete(r.prepared, t.xid)
		r.xaBytes -= prepared.size
	}
	idle := t.xid != "" && slices.Contains(r.position.table.idle, xaDigest(t.xid))
	switch t.outcome {
	case committed:
		err = r.publish(ctx, t, t)
	case xaPrepared:
		if r.xaBytes += t.size; r.xaBytes > r.log.holdBytes {
			t.held = nil
		}
		r.prepared[t.xid] = t
	case xaCommitted:
		if prepared == nil && !idle {
			prepared, err = r.findPrepared(ctx, t)
		}
		if prepared != nil {
			err = r.publish(ctx, t, prepared)
		}
	}
	if err != nil {
		return err
	}
	if err := r.position.add(t); err != nil {
		return err
	}
	return r.follow(ctx, t)
}

// publish emits the inserts of t at the position of commit. The two differ only for XA.
func (r *reader) publish(ctx context.Context, commit, t *transaction) error {
	if err := r.checkWrites(ctx, commit.gtid, t); err != nil {
		return err
	}
	if t.inserts == 0 {
		return nil
	}
	skip := r.position.partial[commit.gtid]
	delete(r.position.partial, commit.gtid)
	// A change's position has no file offset, so that it stays the same after a failover.
	after := cdc.Position{Log: r.position.format(r.log.flavor) + " tx=" + commit.gtid, Table: r.table}
	anchored := after.Log + anchor(r.end.server, commit.start)
	return r.eachInsert(ctx, t, func(n int, i insert) error {
		if t.isUndone(n) {
			return nil
		}
		events, err := r.decoder.decode(ctx, t.gtid, i)
		if err != nil {
			return err
		}
		changes := make([]cdc.Change, 0, len(events))
		for j := range events {
			if after.Ordinal++; after.Ordinal > skip && events[j].State != event.StateSent {
				sent, err := r.decoder.sentTime(ctx, i.rows.Rows[j], i.at)
				if err != nil {
					return err
				}
				written, err := r.decoder.written(ctx, &events[j], i.rows.Rows[j], i.at)
				if err != nil {
					return err
				}
				changes = append(changes, cdc.Change{Event: &events[j], After: after, Sent: sent, Written: written})
			}
		}
		if len(changes) == 0 {
			return nil
		}
		if r.recreated {
			changes[0].Recreated, r.recreated = i.at, false
		}
		return r.emit(ctx, cdc.Batch{Changes: changes, After: cdc.Position{Log: anchored, Ordinal: after.Ordinal, Table: r.table}})
	})
}

// eachInsert takes the inserts from memory, or else reads them again on a second connection.
func (r *reader) eachInsert(ctx context.Context, t *transaction, each func(int, insert) error) error {
	if t.held != nil {
		for n, i := range t.held {
			t.held[n] = insert{}
			if err := each(n, i); err != nil {
				return err
			}
		}
		return nil
	}
	d, err := r.log.dumpAt(ctx, t.start, readTimeout)
	if err != nil {
		return err
	}
	defer d.close()
	moved := fmt.Errorf("transaction %s is no longer at %s", t.gtid, t.start)
	for {
		again, err := r.log.readTransaction(ctx, d, t.table, visitor{insert: func(again *transaction, i insert) error {
			if again.gtid != t.gtid {
				return moved
			}
			return each(again.inserts, i)
		}})
		if err == nil && again != nil && again.inserts != t.inserts {
			return moved
		}
		if err != nil || again != nil {
			return err
		}
	}
}

// findPrepared searches the files, newest first, for an XA transaction prepared before the reader's start.
func (r *reader) findPrepared(ctx context.Context, commit *transaction) (*transaction, error) {
	files, err := r.log.files(ctx)
	if err != nil {
		return nil, err
	}
	for _, end := range slices.Backward(files) {
		if end.file == commit.start.file {
			end = commit.start
		} else if commit.start.before(end) {
			continue
		}
		open, err := r.preparedIn(ctx, end)
		if err != nil {
			return nil, err
		}
		for xid, t := range open {
			if end == commit.start && xid != commit.xid && r.prepared[xid] == nil {
				r.prepared[xid] = t // saves its own search
			}
		}
		if t := open[commit.xid]; t != nil {
			return t, nil
		}
	}
	return nil, r.gap(commit.gtid, nil, "XA transaction %s was prepared in a binlog file that has been purged, so any events that it wrote cannot be read", commit.gtid)
}

// preparedIn returns the XA transactions of one file that are undecided at end.
func (r *reader) preparedIn(ctx context.Context, end coordinate) (map[string]*transaction, error) {
	d, err := r.log.dumpAt(ctx, coordinate{end.file, firstOffset}, readTimeout)
	if err != nil {
		return nil, err
	}
	defer d.close()
	open := map[string]*transaction{}
	for d.at.before(end) {
		switch t, err := r.log.readTransaction(ctx, d, r.position.table, visitor{statement: r.statement}); {
		case err != nil:
			return nil, err
		case t == nil || !t.start.before(end):
		case t.outcome == xaPrepared:
			open[t.xid] = t
		default:
			delete(open, t.xid)
		}
	}
	return open, nil
}
