package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"regexp"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/postrider/postrider/inbox"
)

const (
	retryHandlerFor = 20 * time.Second
	retryUnknownFor = 15 * time.Minute // This outlasts a rolling deploy.
)

// A handler wraps one of these errors to fail an event without retries.
var (
	ErrUndecodable = errors.New("event cannot be decoded")
	ErrPermanent   = errors.New("event can never be applied")
)

var (
	errUnavailable = errors.New("database or inbox is unavailable")
	errUnknownType = errors.New("no handler for event type")
	errPanic       = errors.New("handler panicked")

	// These are a lost connection, a conflict, a full disk or server, a lock timeout, a shutdown and a read-only server.
	transientStates = regexp.MustCompile(`^(08|40|53100|53300|55P03|57P|25006)`)
	// These are invalid data and a violated constraint.
	permanentStates = regexp.MustCompile(`^(22|23)`)
)

func (p *Processor) retry(ctx context.Context, e event, apply func(context.Context, event) error) error {
	var failingFor time.Duration // An outage does not count.
	name := cmp.Or(e.EventID, "without an id")
	for attempt, pause := 1, 100*time.Millisecond; ctx.Err() == nil; attempt, pause = attempt+1, min(2*pause, 5*time.Second) {
		began := time.Now()
		err := apply(ctx, e)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			break
		}
		log.Printf("event %s failed, attempt %d, at %s[%d]@%d: %s", name, attempt, e.Topic, e.Partition, e.Offset, redact(err))

		class, giveUp := "retriable", true
		switch {
		case errors.Is(err, errUnavailable), transientStates.MatchString(sqlState(err)):
			giveUp = false
		case errors.Is(err, inbox.ErrNoEventID):
			class = "no-id"
		case errors.Is(err, ErrUndecodable):
			class = "undecodable"
		case errors.Is(err, ErrPermanent), inbox.Refused(err), permanentStates.MatchString(sqlState(err)):
			class = "permanent"
		case errors.Is(err, errUnknownType):
			since, _ := p.unknownSince.LoadOrStore(e.eventType, began)
			giveUp = time.Since(since.(time.Time)) >= retryUnknownFor
		default:
			giveUp = failingFor >= retryHandlerFor
			failingFor += time.Since(began) + pause
		}
		if giveUp && p.DeadLetter != nil {
			if err = p.DeadLetter(ctx, e.deadLetter(class, err, attempt)); err == nil {
				log.Printf("event %s is a dead letter", name)
				return nil
			}
			log.Printf("cannot write event %s to %s.dead, so its partition waits: %v", name, e.group, err)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

func unavailable(err error) error { return fmt.Errorf("%w: %w", errUnavailable, err) }

func sqlState(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}

// redact describes an error without any message that could quote the payload.
func redact(err error) string {
	if errors.Is(err, errUnknownType) || inbox.Refused(err) {
		return err.Error()
	}
	text := fmt.Sprintf("%T", err)
	for _, known := range []error{errUnavailable, errPanic, ErrUndecodable, ErrPermanent} {
		if errors.Is(err, known) {
			text = known.Error()
		}
	}
	if state := sqlState(err); state != "" {
		text += ", SQLSTATE " + state
	}
	return text
}
