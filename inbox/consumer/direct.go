package consumer

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/backlog"
	"github.com/postrider/postrider/internal/inbox/consumerlink"
	"github.com/postrider/postrider/internal/inbox/txn"
	"github.com/postrider/postrider/internal/kafka"
)

func init() {
	consumerlink.Open = func(ctx context.Context, consumer any) (consumerlink.Direct, error) {
		c, _ := consumer.(*Consumer)
		direct := consumerlink.Direct{DB: c.o.DB, Dialect: c.o.Dialect, Topics: c.o.Topics, Deliver: c.applier.deliver}
		if c.err != nil {
			return direct, c.err
		}
		direct.Reads = c.applier.member.IsSource
		return direct, c.applier.checkTables(ctx)
	}
	defaults := &Options{TypeHeaders: defaultTypeHeaders, standardInbox: true}
	consumerlink.Identify = func(r *kgo.Record) consumerlink.Identity {
		d := defaults.read(nil, &backlog.Delivery{Record: r})
		return consumerlink.Identity{ID: d.event.ID, BareID: d.bareID, Type: d.event.Type}
	}
}

// deliver takes a record through a crash before the commit, a successful attempt, and a crash before the offset's commit.
func (a *applier) deliver(ctx context.Context, r *kgo.Record) error {
	d := a.read(&kafka.Partition{Ctx: ctx}, backlog.NewDelivery(r))
	err := d.invalid
	for _, step := range []func(*attempt, context.Context) error{(*attempt).apply, (*attempt).run, (*attempt).run} {
		if err == nil {
			err = a.pool.Run(ctx, rowLocks{a, batch{d}}, func(ctx context.Context, tx *txn.Tx) error {
				return step(&attempt{applier: a, tx: tx, deliveries: batch{d}}, ctx)
			}).Err
		}
	}
	if err == nil && d.fresh {
		return errors.New("a duplicate was applied again; check Options.Fence and Options.ID")
	} else if err == nil && d.skippedType != "" {
		a.reportSkip(d)
	}
	return err
}
