// Package process applies Kafka records once to PostgreSQL, and retries those that fail. It depends on no Kafka client.
package process

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	_ "github.com/jackc/pgx/v5/stdlib" // The errors are classified for this driver.

	"github.com/postrider/postrider/inbox"
)

// attemptTimeout ends an attempt on a database that does not answer. It must exceed the slowest handler's time.
const attemptTimeout = 10 * time.Second

// Handler applies an event within tx.
type Handler func(ctx context.Context, tx *sql.Tx, payload []byte) error

// Ignore is the Handler of a type that is passed over, without an inbox row.
var Ignore Handler

// Processor is safe for concurrent use. Give it a partition's records one at a time.
type Processor struct {
	DB       *sql.DB
	Inbox    *inbox.Inbox
	Handlers map[string]Handler // by event type

	// DeadLetter writes a record and waits for Kafka's acknowledgement. If it is nil, a failed event holds its partition.
	DeadLetter func(context.Context, inbox.Record) error

	unknownSince sync.Map // the time at which each type without a handler was first seen
}

// Process returns nil once the record's offset may be committed. It fails only when ctx ends.
func (p *Processor) Process(ctx context.Context, r inbox.Record) error {
	e := newEvent(r, p.Inbox.Group())
	handler, known := p.Handlers[e.eventType]
	if e.discard && e.EventID == "" || !e.discard && known && handler == nil {
		return ctx.Err()
	}
	return p.retry(ctx, e, p.apply)
}

// apply commits the inbox row and the handler's changes together. If the outcome is unknown, the next attempt finds out.
func (p *Processor) apply(ctx context.Context, e event) error {
	if e.EventID == "" {
		return inbox.ErrNoEventID
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	tx, err := p.DB.BeginTx(ctx, nil)
	if err != nil {
		return unavailable(err)
	}
	defer tx.Rollback()

	var fresh bool
	if e.discard { // It has no effect to repeat, so it need not be newer than the horizon.
		fresh, err = p.Inbox.Apply(ctx, tx, inbox.Record{EventID: e.EventID, Time: time.Now()}, func(context.Context) error { return nil })
	} else {
		fresh, err = p.Inbox.Apply(ctx, tx, e.Record, func(ctx context.Context) error { return p.handle(ctx, tx, e) })
	}
	switch {
	case inbox.Refused(err):
		return err
	case err != nil && !fresh: // One of the inbox's own statements failed.
		return unavailable(err)
	case err != nil:
		// Only the rollback tells a lost database from a network error of something else that the handler calls.
		if ctx.Err() != nil || disconnected(tx.Rollback()) {
			return unavailable(err)
		}
		return err
	}
	switch err := tx.Commit(); {
	case err != nil && (ctx.Err() != nil || disconnected(err)):
		return unavailable(err)
	case err != nil:
		return err
	case e.discard:
		log.Printf("discarded event %s", e.EventID)
	case fresh:
		log.Printf("applied event %s", e.EventID)
	default:
		log.Printf("skipping duplicate event %s", e.EventID)
	}
	return nil
}

func (p *Processor) handle(ctx context.Context, tx *sql.Tx, e event) (err error) {
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("%w: %v", errPanic, value)
		}
	}()
	handler := p.Handlers[e.eventType]
	switch {
	case e.eventType == "":
		return fmt.Errorf("%w: it has no type", ErrUndecodable)
	case handler == nil:
		return fmt.Errorf("%w %q", errUnknownType, e.eventType)
	}
	return handler(ctx, tx, e.Value)
}

// disconnected reports whether a COMMIT or ROLLBACK got no answer.
func disconnected(err error) bool {
	return err != nil && sqlState(err) == "" && !errors.Is(err, sql.ErrTxDone) && !errors.Is(err, pgx.ErrTxCommitRollback)
}
