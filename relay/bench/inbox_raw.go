package main

import (
	"context"
	"database/sql"
	"hash/maphash"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/outbox"
)

// rawReader is the raw client and the raw driver with nothing between: workers that share out the keys, one INSERT
// into the inbox and the handler's statement for each event in a transaction, offsets committed without a look at what
// is done. It keeps no promise: a failing event, a crash or a rebalance loses or doubles events.
func rawReader(batch int) reader {
	return func(ctx context.Context, p *points, m *meter) error {
		cl, err := p.member(kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		if err != nil {
			return err
		}
		defer cl.Close()
		ctx, stop := m.until(ctx)
		defer stop()
		g, ctx := errgroup.WithContext(ctx)
		queues := make([]chan *kgo.Record, p.s.handlers)
		for i := range queues {
			queues[i] = make(chan *kgo.Record, 4*batch)
			g.Go(func() error { return p.work(ctx, queues[i], batch, m) })
		}
		g.Go(func() error {
			seed := maphash.MakeSeed()
			for ctx.Err() == nil {
				for r := range cl.PollFetches(ctx).RecordsAll() {
					select {
					case queues[maphash.Bytes(seed, r.Key)%uint64(len(queues))] <- r:
					case <-ctx.Done():
						return nil
					}
				}
			}
			return nil
		})
		return g.Wait()
	}
}

// work applies what is there, up to batch events a transaction. What has begun is finished when the context ends.
func (p *points) work(ctx context.Context, queue <-chan *kgo.Record, batch int, m *meter) error {
	records := make([]*kgo.Record, 0, batch)
	for {
		records = records[:0]
		select {
		case r := <-queue:
			records = append(records, r)
		case <-ctx.Done():
			return nil
		}
	gather:
		for len(records) < batch {
			select {
			case r := <-queue:
				records = append(records, r)
			default:
				break gather
			}
		}
		if err := p.applyRaw(context.WithoutCancel(ctx), records); err != nil {
			return err
		}
		for range records {
			m.note()
		}
	}
}

func (p *points) applyRaw(ctx context.Context, records []*kgo.Record) error {
	tx, err := p.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if err := p.noteRaw(ctx, tx, records); err != nil {
		return err
	}
	for _, r := range records {
		if err := p.earn(ctx, tx, r.Value); err != nil {
			return err
		}
	}
	return tx.Commit()
}

// noteRaw is one INSERT.
func (p *points) noteRaw(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
	ids := make([]string, len(records))
	for i, r := range records {
		ids[i] = string(r.Headers[len(r.Headers)-1].Value)
	}
	if p.dialect == outbox.Postgres {
		_, err := tx.ExecContext(ctx, "INSERT INTO inbox_events (consumer_group, event_id) SELECT $1, e FROM unnest($2::text[]) e ON CONFLICT DO NOTHING",
			p.group(), ids)
		return err
	}
	args := make([]any, 0, 2*len(ids))
	for _, id := range ids {
		args = append(args, p.group(), id)
	}
	_, err := tx.ExecContext(ctx, "INSERT IGNORE INTO inbox_events (consumer_group, event_id) VALUES "+
		strings.TrimSuffix(strings.Repeat("(?, ?),", len(ids)), ","), args...)
	return err
}
