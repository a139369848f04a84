package logrelay

import (
	"context"
	"errors"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/task"
	"github.com/postrider/postrider/relay/internal/task/attempts"
)

// publish commits a batch, then parks the events that it left out. It returns the size of its last commit.
func (s *session) publish(ctx context.Context, batch cdc.Batch) (size int64, err error) {
	if len(batch.Changes) == 0 {
		return 0, nil
	}
	defer s.update(func(t *Status) { t.InFlight = 0 })
	if err := s.checkRead(ctx, batch.Changes); err != nil {
		return 0, err
	}
	if err := s.refreshBlocked(ctx, batch.Changes); err != nil {
		return 0, err
	}
	if err := s.awaitUnparking(ctx, batch.Changes); err != nil {
		return 0, err
	}
	for _, c := range batch.Changes {
		size += c.Event.Size()
	}
	rejected := make([]bool, len(batch.Changes))
	// During trouble the batch may have to shrink to fit a slow link, so it can take several commits.
	for limit, pause := size, firstPause; ; {
		part, bytes := prefix(batch, limit)
		var outage *event.Failure
		switch err := s.commit(ctx, part, rejected); {
		case err == nil:
			batch.Changes, rejected = batch.Changes[len(part.Changes):], rejected[len(part.Changes):]
			s.done, pause = part.After, firstPause
			if len(batch.Changes) == 0 {
				return bytes, nil
			}
		case errors.Is(err, errRejected):
			continue
		case errors.As(err, &outage):
			s.report(outage)
			s.o.Attempts.Failed(attempts.Send)
			s.o.Hooks.Failed(part.Changes[0].Event, outage, event.StateNew)
			if !task.Sleep(ctx, pause) {
				return 0, ctx.Err()
			}
			pause = min(2*pause, maxPause)
		default:
			return 0, err
		}
		limit = s.term.NextWriteBytes(bytes)
	}
}

func (s *session) checkRead(ctx context.Context, changes []cdc.Change) error {
	if s.o.CheckRead == nil {
		return nil
	}
	events := make([]*event.Event, len(changes))
	for i, c := range changes {
		events[i] = c.Event
	}
	return s.o.CheckRead(ctx, events)
}

// prefix returns the leading changes that fit the limit, and at least one.
func prefix(batch cdc.Batch, limit int64) (_ cdc.Batch, size int64) {
	for i, c := range batch.Changes {
		next := size + c.Event.Size()
		if i > 0 && next > limit {
			return cdc.Batch{Changes: batch.Changes[:i], After: batch.Changes[i-1].After}, size
		}
		size = next
	}
	return batch, size
}

var errRejected = errors.New("the batch has newly rejected events")

// commit makes one attempt. It flags the events that Kafka rejects, for the next attempt to leave out.
func (s *session) commit(ctx context.Context, batch cdc.Batch, rejected []bool) error {
	held := map[string]bool{}
	send, park, err := s.split(ctx, batch.Changes, rejected, held)
	defer clear(s.records)
	if err != nil {
		return err
	}
	next := Checkpoint{Seq: s.stored.Seq, Position: new(batch.After)}
	if len(park) > 0 {
		next = Checkpoint{Seq: next.Seq + 1, Position: new(s.done), Count: len(batch.Changes), Park: park, Digest: digest(batch.Changes)}
	}
	next.Stamp = s.bookmarks.Stamp
	began := time.Now()
	results, err := s.term.Commit(ctx, s.records, next.Encode())
	if err != nil {
		return err
	}
	for n, r := range results {
		switch {
		case r.Failure == nil:
		case isRejection(r.Failure):
			rejected[send[n]], err = true, errRejected
		case err == nil:
			err = r.Failure
		}
	}
	if err != nil {
		return err
	}
	s.stored = &next
	now := time.Now()
	for n, i := range send {
		e, age := batch.Changes[i].Event, time.Duration(0)
		if !e.CreatedAt.IsZero() {
			age = now.Sub(e.CreatedAt) - e.Delay
		}
		s.o.Hooks.Sent(e, results[n].Receipt, age, now.Sub(began))
	}
	s.update(func(t *Status) { t.LastAck, t.KafkaTrouble = now, "" })
	if len(send) > 0 {
		s.o.Attempts.Succeeded(attempts.Send)
	}
	if len(park) == 0 {
		return nil
	}
	s.blocked.add(held)
	return s.apply(ctx, batch.Changes)
}

// isRejection tells a rejected event from an outage. A forbidden topic uses no attempts, but must not stop the others.
func isRejection(f *event.Failure) bool {
	return f.Class == event.ClassPermanent || f.Class == event.ClassRetriable || f.Code == "TOPIC_AUTHORIZATION_FAILED"
}

// split encodes what can be sent into s.records, and returns the indexes of the events to send and to park. It adds to
// held the keys whose later events must be parked too.
func (s *session) split(ctx context.Context, changes []cdc.Change, rejected []bool, held map[string]bool) (send, park []int, err error) {
	s.records, send = s.records[:0], make([]int, 0, len(changes))
	for i, c := range changes {
		if sent, err := s.isSent(ctx, c); err != nil {
			return nil, nil, err
		} else if sent {
			continue
		}
		e := c.Event
		waits := e.Key != nil && (held[*e.Key] || s.blocked.keys[*e.Key])
		due := e.NotBefore.IsZero() && e.State != event.StateDead && e.State != event.StateUnknown
		if due && !waits && !rejected[i] && e.Malformed == nil {
			switch failure := s.encode(e); {
			case failure == nil:
				send = append(send, i)
				continue
			case failure.Class == event.ClassUnavailable: // parking would copy the whole log into the table
				return nil, nil, failure
			}
		}
		park = append(park, i)
		if e.Key != nil && !s.o.Parked.Distant(c) {
			held[*e.Key] = true
		}
	}
	return send, park, nil
}

// encode appends the event's record if it has one. Otherwise the parked table's relay meets and records the failure.
func (s *session) encode(e *event.Event) *event.Failure {
	destination, failure := s.o.Router.Route(e)
	if failure != nil {
		return failure
	}
	record, failure := s.o.Encode.Encode(e, destination)
	if failure == nil {
		s.records = append(s.records, record)
	}
	return failure
}
