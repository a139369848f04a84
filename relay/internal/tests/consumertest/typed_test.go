package consumertest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/consumer/consumertest"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/schema"
)

type placed struct {
	No  string    `json:"no"`
	Due time.Time `json:"-"`
}

func (p placed) OutboxEvent() outbox.Event {
	return outbox.Event{AggregateType: "Order", AggregateID: p.No, Type: "Placed", NotBefore: p.Due}
}

type billed struct {
	No string `json:"no"`
}

func (b billed) OutboxEvent() outbox.Event {
	return outbox.Event{AggregateType: "Order", AggregateID: b.No, Type: "Billed"}
}

func TestRetryAfter_HoldsOnlyItsKeyAndUsesNoAttempt(t *testing.T) {
	t.Parallel()
	for _, batch := range []int{1, 10} {
		w := small(t, 1)
		w.produce(w.events(0, 0, 4, "a", "b")...)
		var asked atomic.Int32
		began := time.Now()
		w.start(func(o *consumer.Options) {
			o.Batch, o.Retry.Attempts = batch, 1
			o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
				err := w.apply(ctx, tx, e)
				if e.ID == "e-0-0" && (asked.Add(1) <= 5 || len(w.effects("b")) < 2) {
					return fmt.Errorf("call the bank: %w", consumer.RetryAfter(100*time.Millisecond, nil))
				}
				return err
			}
		})
		w.await("the end", func() bool { return w.committed(w.topic, 0) == 4 })
		require.Equal(t, []string{"1", "3", "0", "2"}, w.effects(""))
		require.GreaterOrEqual(t, time.Since(began), 400*time.Millisecond)
	}
}

func TestDrain_AppliesWrittenEventsAndFollowUpsOnce(t *testing.T) {
	t.Parallel()
	test := func(w *world) {
		t := w.t
		_, err := schema.Apply(t.Context(), w.db, w.dialect, schema.Outbox)
		require.NoError(t, err)
		writer := outbox.New(w.dialect, outbox.Options{})
		tx, err := w.db.Begin()
		require.NoError(t, err)
		require.NoError(t, writer.WriteJSON(t.Context(), tx, placed{No: "1"}, placed{No: "later", Due: time.Now().Add(time.Hour)},
			outbox.Event{AggregateType: "Other", AggregateID: "1", Type: "Unknown"}))
		require.NoError(t, tx.Commit())
		calls := 0
		c := consumer.New(consumer.Options{Group: "g", Topics: []string{"Order-events"}, DB: w.db, Dialect: w.dialect, Handler: consumer.Types(
			consumer.Handle(func(ctx context.Context, tx *sql.Tx, _ consumer.Event, p placed) error {
				calls++
				return writer.WriteJSON(ctx, tx, billed{No: "bill " + p.No})
			}),
			consumer.Handle(func(ctx context.Context, tx *sql.Tx, e consumer.Event, _ *billed) error { return w.apply(ctx, tx, e) }),
		)})
		for range 2 {
			consumertest.Drain(t, c, outbox.Options{})
			require.Equal(t, []string{`{"no":"bill 1"}`}, w.effects("bill 1"))
			require.Equal(t, 2, calls, "one run is rolled back")
		}
		require.Len(t, w.effects(""), 1)
	}
	test(small(t, 1))
	onEach(t, func(t *testing.T, s server) { test(mixed(t, s, 1)) })
}

func TestDeliver_ReturnsTheHandlersErrorAndLeavesNothing(t *testing.T) {
	t.Parallel()
	w, refused := small(t, 1), errors.New("refused")
	c := consumer.New(w.options(func(o *consumer.Options) {
		o.Handler = consumer.Types(consumer.Handle(func(ctx context.Context, tx *sql.Tx, e consumer.Event, _ placed) error {
			return errors.Join(w.apply(ctx, tx, e), refused)
		}))
	}))
	require.ErrorIs(t, consumertest.Deliver(t, c, placed{No: "1"}), refused)
	require.ErrorContains(t, consumertest.Deliver(t, c, billed{No: "1"}), "consumer.Ignore")
	require.Empty(t, w.effects(""))
	require.Zero(t, w.count("SELECT count(*) FROM inbox_events"))
}

// forgetful is a fence that takes every event for a new one.
type forgetful struct{ inbox.Fence }

func (forgetful) Apply(ctx context.Context, _ outbox.Tx, _ inbox.Record, handle func(context.Context) error) (bool, error) {
	return true, handle(ctx)
}

func TestDeliver_FindsAFenceThatLetsDuplicatesPass(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	c := consumer.New(w.options(func(o *consumer.Options) { o.Fence = forgetful{inbox.New(w.dialect, "g", inbox.Options{})} }))
	require.ErrorContains(t, consumertest.Deliver(t, c, placed{No: "1"}), "applied again")
}

func TestDrain_KnowsTheTopicsOfAStage(t *testing.T) {
	t.Parallel()
	for topics, want := range map[string][]string{
		"prod.Order-events prod.Payout-events": {"prod.Order-events", "prod.Payout-events"},
		"billing.Order-events Payout-events":   {"Payout-events"},
		"prod.BackOrder-events prod.audit":     {"prod.audit"},
	} {
		w := small(t, 1)
		_, err := schema.Apply(t.Context(), w.db, w.dialect, schema.Outbox)
		require.NoError(t, err)
		tx, err := w.db.Begin()
		require.NoError(t, err)
		require.NoError(t, outbox.New(w.dialect, outbox.Options{}).Write(t.Context(), tx,
			outbox.Event{AggregateType: "Order", AggregateID: "1", Type: "T"}, outbox.Event{AggregateType: "Payout", AggregateID: "1", Type: "T"},
			outbox.Event{AggregateType: "Order", AggregateID: "1", Type: "T", Topic: "prod.audit"}))
		require.NoError(t, tx.Commit())
		var got []string
		consumertest.Drain(t, consumer.New(consumer.Options{Group: "g", Topics: strings.Fields(topics), DB: w.db, Dialect: w.dialect,
			Handler: func(_ context.Context, _ *sql.Tx, e consumer.Event) error {
				got = append(got, e.Topic)
				return nil
			}}), outbox.Options{})
		require.Equal(t, want, slices.Compact(got))
	}
}
