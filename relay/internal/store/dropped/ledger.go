package dropped

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
)

// Record says that a table has held rows.
type Record = progress.Held

// ErrKafka is the cause of every error of a Ledger.
var ErrKafka = errors.New("cannot check for a dropped table")

var (
	errForbidden  = fmt.Errorf("%w: the control topic is forbidden", ErrKafka)
	errUnreadable = fmt.Errorf("%w: the control topic is unavailable", ErrKafka)
)

// Ledger keeps one table's Record in the control topic. It is rarely used, so each call has its own connection.
type Ledger struct {
	Cluster *cluster.Access
	Outbox  string
	Table   string // tells apart the tables that have used this outbox.name
}

// Load returns nil if there is no record.
func (l Ledger) Load(ctx context.Context) (r *Record, err error) {
	var stored []byte
	err = l.use(ctx, func(ctx context.Context, topic *control.Topic, exists bool) (err error) {
		if exists {
			stored, err = topic.LastPlainHeader(ctx, progress.HeldKey(l.Table))
		}
		return err
	})
	if err != nil || json.Unmarshal(stored, &r) != nil {
		return nil, err
	}
	return r, nil
}

// Save replaces the record. A nil record clears it.
func (l Ledger) Save(ctx context.Context, r *Record) error {
	return l.use(ctx, func(ctx context.Context, topic *control.Topic, exists bool) error {
		switch {
		case exists:
			results, err := topic.Produce(ctx, progress.HeldRecord(topic.Name, l.Table, r))
			return cmp.Or(err, results.FirstErr())
		case r == nil:
			return nil
		}
		return errors.New("it does not exist")
	})
}

// use never returns a Diagnosis, because the relay's own clients decide which of Kafka's errors are fatal.
func (l Ledger) use(ctx context.Context, f func(ctx context.Context, topic *control.Topic, exists bool) error) error {
	c, err := l.Cluster.Connect(conn.Options{})
	if err == nil {
		defer c.Close()
		err = c.Reach(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrKafka, diagnosis.Opaque(err))
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	topic := control.New(c, control.Options{Outbox: l.Outbox})
	err = topic.Retry(ctx, func() error {
		partitions, err := topic.Lookup(ctx)
		if err != nil {
			return err
		}
		return f(ctx, topic, len(partitions) > 0)
	})
	switch {
	case err == nil:
		return nil
	case conn.IsForbidden(err):
		return fmt.Errorf("%w: %w", errForbidden, err)
	}
	return fmt.Errorf("%w: %w", errUnreadable, err)
}
