package consumer

import (
	"errors"
	"fmt"
	"time"

	"github.com/postrider/postrider/internal/shellquote"
)

// failed decides about an event that its handler would not have: again in place, to a retry topic, to
// the dead letters, or held.
func (c *Consumer) failed(p *partition, j *job, err error, took time.Duration) {
	it, class := j.item, classOf(err)
	if class != ClassBehind { // that one was not tried
		it.attempt++
	}
	c.stopWaiting(p, it)
	now := time.Now()
	if it.first.IsZero() {
		it.first = now
	}
	tried := j.past + it.attempt
	if stack := stackOf(err); stack != "" && tried == 1 { // later ones are the same again
		c.logAttempt(p, j, tried).Error("handler panicked", "error", err, "stack", stack)
	}
	passing := class == ClassRetriable || class == ClassPanic
	switch {
	case passing && it.attempt < c.o.Retry.Attempts:
		it.due = now.Add(c.o.Retry.wait(it.attempt))
		c.o.Hooks.handled(c.o.Group, j.event.Topic, ResultRetry, took)
		c.logAttempt(p, j, tried).Warn("event failed; retrying", "error", err)
		if it.due.Sub(it.first) > c.o.stallAfter() {
			c.hold(p, j, class, err)
		}
	case c.o.holds():
		it.due = now.Add(c.o.Retry.wait(it.attempt))
		c.o.Hooks.handled(c.o.Group, j.event.Topic, ResultRetry, took)
		if c.hold(p, j, class, err) || it.attempt == c.o.Retry.Attempts {
			c.logAttempt(p, j, tried).Error("event failed and is held; its key is blocked", "class", class, "error", err)
		}
	default:
		next, more := p.source.next(c.o.RetryTopics)
		if !more || !passing && class != ClassBehind {
			next = c.o.DeadLetterTopic
		}
		it.letter = c.newLetter(j, next, class, err, took)
		c.giveUp(p, j, it.letter)
	}
}

// move writes an event to another topic, then notes that it is parked: in this order, since a note without a letter would lose
// the event, while a letter without the note is written twice at worst.
//
// Where nothing can tell a late note that the event has been applied from the other topic meanwhile, it goes first, and ends in
// any case with the letter's event. One that is noted at its origin is then not taken for moved, but handled again.
func (c *Consumer) move(p *partition, j *job, l *letter) error {
	if !c.remembers(j) {
		if err := c.park(p.ctx, p, j, l); err != nil {
			return err
		}
	}
	err := c.send(p.ctx, l)
	if err == nil {
		c.solve(problemLetters(p.at))
		err = c.park(p.ctx, p, j, l)
	}
	return err
}

// giveUp moves an event to another topic. Only when that is done is the event over here, and its key goes on.
func (c *Consumer) giveUp(p *partition, j *job, l *letter) {
	err := c.move(p, j, l)
	if p.ctx.Err() != nil {
		return
	}
	if err != nil {
		l.tries++
		j.item.due = time.Now().Add(c.o.Retry.pause(l.tries))
		var t *troubleError
		if errors.As(err, &t) {
			c.startWaiting(p, j.item, err)
			return
		}
		if c.problem(problemLetters(p.at), err) {
			c.log(j.event).Error("cannot forward failed event; its key is blocked until the write succeeds", "to", l.record.Topic, "error", err)
		}
		return
	}
	j.item.over = true
	c.stopWaiting(p, j.item)
	log := c.logAttempt(p, j, j.past+j.item.attempt)
	if l.record.Topic != c.o.DeadLetterTopic {
		c.o.Hooks.handled(c.o.Group, j.event.Topic, ResultRetry, l.took)
		log.Warn("event failed; moved to a retry topic", "to", l.record.Topic, "class", l.class, "error", l.cause)
		return
	}
	c.o.Hooks.handled(c.o.Group, j.event.Topic, ResultDead, l.took)
	c.o.Hooks.deadLettered(c.o.Group, j.event.Topic, l.class)
	log.Error("event is dead", "to", l.record.Topic, "class", l.class, "error", l.cause,
		"next", "postrider deadletters show --group "+shellquote.Word(c.o.Group)+" "+shellquote.Operand(j.id))
}

// hold makes Ready fail until the event is finished. It reports whether it is time to log that.
func (c *Consumer) hold(p *partition, j *job, class Class, err error) bool {
	if !j.item.held {
		j.item.held = true
		p.heldKeys.Add(1)
	}
	return c.problem(problemHeld(p.at), fmt.Errorf("event %s at %s-%d offset %d is held after %d attempts (%s): %w; later events of its key are blocked",
		j.id, j.event.Topic, j.event.Partition, j.event.Offset, j.past+j.item.attempt, class, err))
}
