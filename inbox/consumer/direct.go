package consumer

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/consumerlink"
)

func init() {
	consumerlink.Open = func(ctx context.Context, consumer any) (consumerlink.Direct, error) {
		c, _ := consumer.(*Consumer)
		direct := consumerlink.Direct{DB: c.o.DB, Dialect: c.o.Dialect, Topics: c.o.Topics, Deliver: c.deliver}
		if c.err != nil {
			return direct, c.err
		}
		return direct, c.checkTables(ctx)
	}
}

// deliver takes a record through a crash before the commit, a successful attempt, and a crash before the offset's commit.
func (c *Consumer) deliver(ctx context.Context, r *kgo.Record) error {
	p := newPartition(c, topicPartition{r.Topic, r.Partition})
	defer p.cancel()
	j := c.read(p, newItem(r))
	if j.broken != nil {
		return j.broken
	}
	tx := &transaction{o: &c.o, ctx: ctx}
	_, err := c.apply(ctx, tx, j)
	if _ = tx.Rollback(); err != nil {
		return err
	}
	if _, err := c.attempt(ctx, p, j); err != nil {
		return err
	}
	again, err := c.attempt(ctx, p, j)
	if again {
		return errors.New("a duplicate was applied again; check Options.Fence and Options.ID")
	}
	return err
}
