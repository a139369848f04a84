//go:build unix

package crash

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
)

// One event in so many fails or panics by chance.
const (
	failOne  = 60
	panicOne = 200

	lingerOne = 30 // and one takes up to half a second over it
	longOne   = 2000

	attemptsInPlace = 3
	revokeTimeout   = 5 * time.Second
)

// What consumers say, to be counted.
const (
	absorbed   = "repetition absorbed"
	handlerMsg = "the handler fails"
	panicMsg   = "the handler panics"
)

// effectsTable has one row for each time an event changed something, in their order. Nothing in it keeps an event
// from counting twice.
func effectsTable(d outbox.Dialect) string {
	n := "BIGINT PRIMARY KEY AUTO_INCREMENT"
	if d == outbox.Postgres {
		n = "BIGSERIAL PRIMARY KEY"
	}
	return "CREATE TABLE effects (n " + n + ", event_id VARCHAR(64) NOT NULL, k VARCHAR(64) NOT NULL," +
		" version BIGINT NOT NULL, amount BIGINT NOT NULL)"
}

// consume is one member of the group.
func consume(ctx context.Context, d *database, log *slog.Logger) error {
	group, types := os.Getenv(groupVariable), strings.Split(os.Getenv(typesVariable), ",")
	topics := make([]string, len(types))
	for i, aggregateType := range types {
		topics[i] = aggregateType + "-events"
	}
	batch, err := strconv.Atoi(os.Getenv(batchVariable))
	if err != nil {
		return err
	}
	d.SetMaxOpenConns(8)
	h := handler{database: d, log: log}
	return consumer.New(consumer.Options{
		Group: group, Topics: topics, DB: d.DB, Dialect: d.dialect, Handler: h.apply, Logger: log,
		Kafka: []kgo.Opt{
			kgo.SeedBrokers(os.Getenv("POSTRIDER_KAFKA_BOOTSTRAP_SERVERS")), kgo.SessionTimeout(sessionTimeout),
			kgo.HeartbeatInterval(time.Second), kgo.FetchMaxWait(250 * time.Millisecond),
		},
		InstanceID: os.Getenv(instanceVariable), Batch: batch, MaxConcurrency: 6,
		Retry:         consumer.Retry{Attempts: attemptsInPlace, Initial: 20 * time.Millisecond, Max: 200 * time.Millisecond},
		RetryTopics:   []consumer.RetryTopic{{Delay: 500 * time.Millisecond}, {Delay: time.Second}},
		RevokeTimeout: revokeTimeout, ShutdownTimeout: 5 * time.Second, CommitInterval: 250 * time.Millisecond,
		Hooks: consumer.Hooks{Handled: func(_, _ string, result consumer.Result, _ time.Duration) {
			if result == consumer.ResultDuplicate {
				log.Info(absorbed)
			}
		}},
	}).Run(ctx)
}

// handler applies moves.
type handler struct {
	*database
	log *slog.Logger
}

func (h handler) apply(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
	var m move
	if err := json.Unmarshal(e.Payload, &m); err != nil {
		return consumer.Permanent(errors.New("not a move"))
	}
	before, after := h.failure(e, m.Mood)
	if before != nil {
		return before
	}
	_, err := tx.ExecContext(ctx, h.sql("INSERT INTO effects (event_id, k, version, amount) VALUES (?, ?, ?, ?)"), e.ID, m.Key, m.Version, m.Amount)
	if err != nil {
		return err
	}
	if err := h.move(ctx, tx, m.Key, m.Amount); err != nil {
		return err
	}
	if err := linger(ctx); err != nil {
		return err
	}
	return after // what was written must go with it
}

// linger takes its time now and then, so that blows find transactions open: seldom longer than a rebalance waits.
func linger(ctx context.Context) error {
	var d time.Duration
	switch {
	case rand.IntN(longOne) == 0:
		d = revokeTimeout + time.Second
	case rand.IntN(lingerOne) == 0:
		d = rand.N(500 * time.Millisecond)
	}
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

var errMood = errors.New("the handler is in no mood for it")

// failure decides before anything is written whether this attempt fails, and whether before or after the writes.
func (h handler) failure(e consumer.Event, m mood) (before, after error) {
	chance := e.Attempt == 1 // so nothing fails for good by chance
	switch {
	case e.Header(consumer.HeaderReplayOf) != nil:
		return nil, nil
	case m == poison:
		return consumer.Permanent(errMood), nil
	case m == panicking && e.Attempt <= attemptsInPlace, chance && rand.IntN(panicOne) == 0:
		h.log.Info(panicMsg)
		panic(errMood)
	case m == failing && e.Attempt <= attemptsInPlace,
		m == stubborn && e.Attempt <= 2*attemptsInPlace,
		chance && rand.IntN(failOne) == 0:
	default:
		return nil, nil
	}
	h.log.Info(handlerMsg)
	if rand.IntN(2) == 0 {
		return errMood, nil
	}
	return nil, errMood
}
