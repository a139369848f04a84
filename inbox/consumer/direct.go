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
		j := defaults.read(nil, &backlog.Item{Record: r})
		return consumerlink.Identity{ID: j.event.ID, BareID: j.bareID, Type: j.event.Type}
	}
}

// deliver takes a record through a crash before the commit, a successful attempt, and a crash before the offset's commit.
func (a *applier) deliver(ctx context.Context, r *kgo.Record) error {
	j := a.read(&kafka.Partition{Ctx: ctx}, backlog.NewItem(r))
	err := j.invalid
	for _, step := range []func(*attempt, context.Context) error{(*attempt).apply, (*attempt).run, (*attempt).run} {
		if err == nil {
			err = a.pool.Run(ctx, rowLocks{a, batch{j}}, func(ctx context.Context, tx *txn.Tx) error {
				return step(&attempt{applier: a, tx: tx, jobs: batch{j}}, ctx)
			}).Err
		}
	}
	if err == nil && j.fresh {
		return errors.New("a duplicate was applied again; check Options.Fence and Options.ID")
	} else if err == nil && j.skippedType != "" {
		a.reportSkip(j)
	}
	return err
}
