//go:build unix

package crash

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/tests/crashtest"
)

// Numbers of the producers.
const (
	producerWriters = 2 // side by side in a process
	producerPause   = 160 * time.Millisecond
	poisonOne       = 100 // one event in so many is poison, of the keys where one may be
	moodsApart      = 120 // of so many events of a key one is of each of the other moods
)

// What producers say of each transaction; those that were killed meanwhile say nothing.
const (
	transactionEnded = "transaction"
	outcomeField     = "outcome"
	idsField         = "ids"
)

// produce runs transactions that move amounts between keys, so that all balances together are always 0.
func produce(ctx context.Context, d *database, log *slog.Logger) {
	d.SetMaxOpenConns(producerWriters)
	types := strings.Split(os.Getenv(typesVariable), ",")
	var writers sync.WaitGroup
	for range producerWriters {
		writers.Go(func() {
			for ctx.Err() == nil {
				ids, outcome, err := moveSome(ctx, d, types)
				if err != nil {
					log.Warn("the database is away", "error", err)
				}
				log.Info(transactionEnded, outcomeField, int(outcome), idsField, ids)
				select {
				case <-time.After(rand.N(producerPause)):
				case <-ctx.Done():
				}
			}
		})
	}
	writers.Wait()
}

// moveSome is one business transaction; one in so many is rolled back, and some take their time.
func moveSome(ctx context.Context, d *database, types []string) (ids []string, outcome crashtest.Outcome, err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 15*time.Second)
	defer cancel()
	var keys []string
	for range 2 * (1 + rand.IntN(2)) {
		keys = append(keys, chainKey(rand.IntN(chainKeys)))
		ids = append(ids, outbox.NewID())
	}
	slices.Sort(keys) // one order, so that transactions do not lock each other out
	tx, err := d.BeginTx(ctx, nil)
	if err != nil {
		return ids, crashtest.RolledBack, err
	}
	defer func() { _ = tx.Rollback() }()
	amounts := map[string]int64{} // by event id
	for i, key := range keys {
		amounts[ids[i]] = 1 + rand.Int64N(100)
		if i%2 == 1 {
			amounts[ids[i]] = -amounts[ids[i-1]]
		}
		if err := d.move(ctx, tx, key, amounts[ids[i]]); err != nil {
			return ids, crashtest.RolledBack, err
		}
	}
	err = d.record(ctx, tx, ids, keys, func(id, key string, n int64) outbox.Event {
		m := move{Key: key, Version: n, Amount: amounts[id], Mood: moodOf(key, n), Note: canary}
		return outbox.Event{ID: id, AggregateType: types[keyNumber(key)%len(types)], AggregateID: key, Type: "Moved", Payload: m.bytes()}
	})
	if err != nil {
		return ids, crashtest.RolledBack, err
	}
	if rand.IntN(slowOne) == 0 {
		time.Sleep(rand.N(700 * time.Millisecond))
	}
	if rand.IntN(rollbackOne) == 0 {
		return ids, crashtest.RolledBack, tx.Rollback()
	}
	if err := tx.Commit(); err != nil {
		return ids, crashtest.Unknown, err
	}
	return ids, crashtest.Committed, nil
}

// moodOf gives moods to events of a key that stand well apart, so that one is seldom parked behind another, and poison
// to a quarter of the keys.
func moodOf(key string, version int64) mood {
	if poisonable(key) && rand.IntN(poisonOne) == 0 {
		return poison
	}
	switch (version + 5*int64(keyNumber(key))) % moodsApart {
	case 0:
		return failing
	case moodsApart / 3:
		return panicking
	case 2 * moodsApart / 3:
		return stubborn
	}
	return fair
}
