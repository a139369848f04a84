package consumer

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/copytopic"
)

const (
	maxReason = 1 << 10
	// letterWait is how long a worker waits for the broker's answer to a letter; it is looked for again with the
	// pauses of Options.Retry, while the worker does something else.
	letterWait = time.Second
	// letterLook is how long such a look takes: many letters without an answer take no worker from other events.
	letterLook = time.Millisecond
	// maxLetterBytes bounds a letter, before it is compressed: brokers refuse requests of more than 100 MiB. By the client's
	// default an event that its topic took could be too large once it has the headers of a letter.
	maxLetterBytes = 100<<20 - 4096
)

// letter is an event on its way to a retry topic or to the dead letters.
type letter struct {
	record *kgo.Record
	class  Class
	cause  error
	took   time.Duration // of the last attempt

	tries  int        // failures to write or to note it
	answer chan error // of a record handed to the client, nil when there is none
	last   error      // what an earlier try was answered
	sent   bool
	noted  bool // in the table of parked events
}

// newLetter writes the event as it is, with what is known of its failure.
func (c *Consumer) newLetter(j *job, topic string, class Class, cause error, took time.Duration) *letter {
	e, r := j.event, j.item.record
	headers := make([]kgo.RecordHeader, 0, len(r.Headers)+12)
	for _, h := range r.Headers {
		if !describesCopy(h.Key) {
			headers = append(headers, h)
		}
	}
	first := j.first
	if first.IsZero() {
		first = j.item.first
	}
	for _, h := range [][2]string{
		{HeaderGroup, c.o.Group}, {HeaderTopic, e.Topic},
		{HeaderPartition, strconv.Itoa(int(e.Partition))}, {HeaderOffset, strconv.FormatInt(e.Offset, 10)},
		{HeaderEventID, j.id}, {HeaderClass, string(class)}, {HeaderReason, cut(cause.Error(), maxReason)},
		{HeaderAttempts, strconv.Itoa(j.past + j.item.attempt)},
		{HeaderFirst, stamp(first)}, {HeaderLast, stamp(time.Now())}, {copytopic.HeaderTime, stamp(j.originTime)},
	} {
		headers = append(headers, kgo.RecordHeader{Key: h[0], Value: []byte(h[1])})
	}
	if j.item.unapplied && !errors.Is(cause, inbox.ErrBeforeHorizon) {
		headers = append(headers, kgo.RecordHeader{Key: copytopic.HeaderUnapplied, Value: []byte("1")})
	}
	record := &kgo.Record{Topic: topic, Key: r.Key, Value: r.Value, Headers: headers}
	return &letter{record: record, class: class, cause: cause, took: took}
}

// send writes a letter. A broker judges what goes to a partition at once as a whole, so one that is too large may be so only
// for its company: such letters go one after the other.
func (c *Consumer) send(ctx context.Context, l *letter) error {
	err := c.write(ctx, l)
	if l.answer != nil || !errors.Is(err, kerr.MessageTooLarge) {
		return err
	}
	wait := time.NewTimer(letterWait)
	defer wait.Stop()
	select {
	case c.alone <- struct{}{}:
		defer func() { <-c.alone }()
		return c.write(ctx, l)
	case <-wait.C:
	case <-ctx.Done():
	}
	return err
}

// write hands a letter over and waits for the answer, for a while. A record whose answer is overdue is still
// the client's: the next call waits for the same one, so that it is not written twice.
func (c *Consumer) write(ctx context.Context, l *letter) error {
	if l.sent {
		return nil
	}
	patience := letterLook
	if l.answer == nil {
		l.answer, patience = make(chan error, 1), letterWait
		answer, record := l.answer, *l.record
		// Where the client has no room for more records Produce would wait, for as long as the topic takes none.
		c.client.Load().TryProduce(context.WithoutCancel(ctx), &record, func(_ *kgo.Record, err error) { answer <- err })
	}
	overdue := time.NewTimer(patience)
	defer overdue.Stop()
	select {
	case err := <-l.answer:
		l.answer = nil
		if err != nil {
			l.last = fmt.Errorf("write to %s: %w; check that the topic exists, accepts records of this size and is writable by this user",
				l.record.Topic, err)
			return l.last
		}
		l.sent = true
		return nil
	case <-overdue.C:
		if l.last != nil {
			return l.last // more telling than silence
		}
		return fmt.Errorf("write to %s: no response yet", l.record.Topic)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func stamp(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z07:00") }

// cut shortens text to at most max bytes without breaking a character.
func cut(text string, max int) string {
	if len(text) <= max {
		return text
	}
	for max > 0 && !utf8.RuneStart(text[max]) {
		max--
	}
	return text[:max]
}
