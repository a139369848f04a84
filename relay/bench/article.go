package main

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/outbox"
)

// articleRelay is the relay that people build from an article, on that article's own table: it claims a batch in one
// transaction, then sends one event, waits for its acknowledgement, marks it in a transaction of its own, and takes
// the next. A client that gathers records before it sends would wait longer still: this one sends at once.
type articleRelay struct {
	articleTable
	*bed
	cl    *kgo.Client
	topic string
}

// articleRow is what the relay needs of an event.
type articleRow struct {
	id           int64
	eventID, key string
	payload      []byte
}

// articlePlaces are where in a drain the article's relay is measured: at its beginning, in its middle, at its end. The
// claim is not as fast everywhere, and a whole drain takes too long.
var articlePlaces = []float64{0, 0.5, 1}

// articleRate is events a second of a whole drain, by Simpson's rule over the time an event takes at the three places.
// Everywhere the whole backlog is in the table: what lies before the place is sent, the rest waits. The table is
// vacuumed and analysed before each.
func articleRate(ctx context.Context, s settings) (float64, error) {
	n := min(s.article, s.events/4)
	if n < 1 {
		return 0, fmt.Errorf("a backlog of %d is too small", s.events)
	}
	r, done, err := newArticleRelay(ctx, s)
	if err != nil {
		return 0, err
	}
	defer done()
	var each []float64 // seconds an event
	marked := 0
	for _, place := range articlePlaces {
		from := min(int(place*float64(s.events)), s.events-n)
		took, err := r.measure(ctx, s, from, n)
		if err != nil {
			return 0, err
		}
		each = append(each, took.Seconds()/float64(n))
		fmt.Printf("         %-16s %9.0f events/s, measured over %d with %d sent and %d waiting\n",
			"", float64(n)/took.Seconds(), n, from, s.events-from)
		marked += n
	}
	if written, err := records(ctx, s.kafka, r.topic); err != nil || written != int64(marked) {
		return 0, fmt.Errorf("%d were marked and %d records written: %w", marked, written, err)
	}
	return 6 / (each[0] + 4*each[1] + each[2]), nil
}

func newArticleRelay(ctx context.Context, s settings) (_ *articleRelay, done func(), err error) {
	b, err := newEmptyBed(ctx, s)
	if err != nil {
		return nil, nil, err
	}
	r := &articleRelay{articleTable: articleTableOf(b.dialect), bed: b}
	defer func() {
		if err != nil {
			b.close()
		}
	}()
	topic, remove, err := newTopic(ctx, s.kafka, baseline)
	if err != nil {
		return nil, nil, err
	}
	r.topic = topic
	b.atClose(func(context.Context) { remove() })
	if r.cl, err = producer(s.kafka); err != nil {
		return nil, nil, err
	}
	b.atClose(func(context.Context) { r.cl.Close() })
	if _, err := b.db.ExecContext(ctx, r.create); err != nil {
		return nil, nil, fmt.Errorf("create the baseline table: %w", err)
	}
	if err := r.stock(ctx, b, s, topic); err != nil {
		return nil, nil, err
	}
	return r, b.close, nil
}

// measure makes the table look as it does when from events are sent, and takes the time of the next n.
func (r *articleRelay) measure(ctx context.Context, s settings, from, n int) (time.Duration, error) {
	if _, err := r.db.ExecContext(ctx, r.skip, from); err != nil {
		return 0, fmt.Errorf("mark what lies before: %w", err)
	}
	if err := r.settle(ctx); err != nil {
		return 0, err
	}
	began := time.Now()
	for done := 0; done < n; {
		rows, err := r.claim(ctx, r.db)
		if err != nil {
			return 0, fmt.Errorf("claim: %w", err)
		}
		if len(rows) == 0 {
			return 0, fmt.Errorf("nothing to claim after %d of %d", done, n)
		}
		for _, row := range rows[:min(len(rows), n-done)] {
			if err := r.deliver(ctx, row); err != nil {
				return 0, err
			}
			done++
		}
	}
	return time.Since(began), nil
}

// deliver sends an event, waits, and marks it in a transaction.
func (r *articleRelay) deliver(ctx context.Context, row articleRow) error {
	rec := &kgo.Record{Topic: r.topic, Key: []byte(row.key), Value: row.payload}
	if r.dialect == outbox.Postgres {
		rec.Headers = []kgo.RecordHeader{{Key: "event_id", Value: []byte(row.eventID)}}
	}
	if err := r.cl.ProduceSync(ctx, rec).FirstErr(); err != nil {
		return err
	}
	tx, err := r.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if _, err := tx.ExecContext(ctx, r.mark, row.id); err != nil {
		return fmt.Errorf("mark: %w", err)
	}
	return tx.Commit()
}

// settle leaves the table as a database that is looked after has it.
func (r *articleRelay) settle(ctx context.Context) error {
	statement := "ANALYZE TABLE " + r.table
	if r.dialect == outbox.Postgres {
		statement = "VACUUM ANALYZE " + r.table
	}
	rows, err := r.db.QueryContext(ctx, statement) // MySQL answers with rows
	if err != nil {
		return fmt.Errorf("analyse: %w", err)
	}
	defer rows.Close()
	for rows.Next() {
		continue
	}
	return rows.Err()
}
