package binlog

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
)

const (
	snapshotEvents = 2000
	snapshotBytes  = 4 << 20
)

func (l *log) Init(ctx context.Context, snapshot func([]*event.Event) error) (cdc.Position, error) {
	if err := l.check(ctx, true); err != nil {
		return cdc.Position{}, err
	}
	p, err := l.visible(ctx)
	if err != nil {
		return cdc.Position{}, err
	}
	p.table = tableState{current: l.name}
	if snapshot != nil {
		if err := l.snapshot(ctx, p, snapshot); err != nil {
			return cdc.Position{}, fmt.Errorf("snapshot of %s: %w", l.table.Quoted, err)
		}
	}
	return cdc.Position{Log: p.format(l.flavor) + anchor(p.server, p.at), Table: p.table.String()}, nil
}

// visible returns a position whose transactions are all visible to a new read view.
func (l *log) visible(ctx context.Context) (position, error) {
	if !l.table.MariaDB {
		at, _, err := l.status(ctx)
		if err != nil {
			return position{}, err
		}
		p, err := l.executed(ctx)
		p.at = at
		return p, err
	}
	at, err := l.committedTo(ctx)
	if err != nil {
		return position{}, err
	}
	return l.gtidsAt(ctx, at)
}

// snapshot delivers the rows committed up to p without blocking writers. Its read view is slightly
// newer than p, so it omits the rows that the log shows were inserted in between.
func (l *log) snapshot(ctx context.Context, p position, deliver func([]*event.Event) error) error {
	var newer map[fingerprint]int
	var batch []*event.Event
	var size int64
	err := l.table.Snapshot(ctx, func() (err error) {
		newer, _, err = l.insertedAfter(ctx, p)
		return err
	}, func(e *event.Event) error {
		if len(newer) > 0 {
			if f := fingerprintOf(e); newer[f] > 0 {
				newer[f]--
				return nil
			}
		}
		batch, size = append(batch, e), size+e.Size()
		if len(batch) < snapshotEvents && size < snapshotBytes {
			return nil
		}
		full := batch
		batch, size = nil, 0
		return deliver(full)
	})
	if err != nil || len(batch) == 0 {
		return err
	}
	return deliver(batch)
}

type fingerprint [sha256.Size]byte

// fingerprintOf covers more than the id, which need not be unique.
func fingerprintOf(e *event.Event) fingerprint {
	return sha256.Sum256(fmt.Appendf(nil, "%q%q%q%q%s", e.Row, e.ID, e.AggregateID, e.Type, e.Payload))
}

// maxFingerprints bounds the memory of insertedAfter.
const maxFingerprints = 1 << 20

var errTooManyInserts = errors.New("too many rows were inserted in the meantime")

// insertedAfter counts the rows that the log holds after p.
func (l *log) insertedAfter(ctx context.Context, p position) (rows map[fingerprint]int, since history, err error) {
	end, _, err := l.status(ctx)
	if err != nil {
		return nil, since, err
	}
	rows = map[fingerprint]int{}
	r, err := l.newReader(ctx, p, func(_ context.Context, b cdc.Batch) error {
		for _, c := range b.Changes {
			rows[fingerprintOf(c.Event)]++
		}
		if len(rows) > maxFingerprints {
			return errTooManyInserts
		}
		return nil
	})
	if err != nil {
		return nil, since, err
	}
	defer r.dump.close()
	for r.scouting = true; err == nil && r.dump.at.before(end); {
		err = r.step(ctx)
	}
	return rows, r.seen, err
}
