package consumer

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/internal/inbox/txn"
	"github.com/postrider/postrider/internal/kafka"
	"github.com/postrider/postrider/internal/kafka/copytopic"
	"github.com/postrider/postrider/internal/position/offsetmeta"
)

const maxReason = 1 << 10

// pendingCopy is a failed event on its way to a retry topic or to the dead-letter topic.
type pendingCopy struct {
	kafka.Letter
	cause  error
	took   time.Duration // The duration of its last attempt.
	parked bool          // Its row is in the parked table, or it needs none.
}

// newCopy copies the record, with headers that describe its failure, for the next topic.
func (a *applier) newCopy(d *delivery, cause error, took time.Duration) *pendingCopy {
	e, r, class, reason := d.event, d.queued.Record, classOf(cause), cause.Error()
	topic, stage := a.DeadLetterTopic, a.retryStage(r.Topic)+1
	if stage < len(a.RetryTopics) && r.Topic != a.replayTopic() && (!IsPermanent(cause) || class == ClassBehind) {
		topic = a.RetryTopics[stage].Topic
	}
	if len(reason) > maxReason {
		reason = strings.ToValidUTF8(reason[:maxReason], "")
	}
	stamp := func(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z07:00") }
	headers := slices.DeleteFunc(slices.Clone(r.Headers), func(h kgo.RecordHeader) bool { return describesCopy(h.Key) })
	for _, h := range [][2]string{
		{HeaderGroup, a.Group}, {HeaderTopic, e.Topic},
		{HeaderPartition, strconv.Itoa(int(e.Partition))}, {HeaderOffset, strconv.FormatInt(e.Offset, 10)},
		{HeaderEventID, d.id}, {HeaderClass, string(class)}, {HeaderReason, reason}, {HeaderAttempts, strconv.Itoa(d.past + d.failures)},
		{HeaderFirst, stamp(cmp.Or(d.pastFailure, d.firstFailure))}, {HeaderLast, stamp(time.Now())}, {copytopic.HeaderTime, stamp(d.originTime)},
	} {
		headers = append(headers, kgo.RecordHeader{Key: h[0], Value: []byte(h[1])})
	}
	if d.unapplied && !errors.Is(cause, inbox.ErrBeforeHorizon) {
		headers = append(headers, kgo.RecordHeader{Key: copytopic.HeaderUnapplied, Value: []byte("1")})
	}
	// An old replay from the outbox is already behind its successors, so blocking its key would protect no order.
	passed := d.fromOutbox && errors.Is(cause, inbox.ErrBeforeHorizon) || d.skipped && !d.hasRow
	if a.OnFailure == Skip || passed {
		headers = append(headers, kgo.RecordHeader{Key: copytopic.HeaderSkipped, Value: []byte("1")})
	}
	record := &kgo.Record{Topic: topic, Key: r.Key, Value: r.Value, Headers: headers}
	return &pendingCopy{Letter: kafka.Letter{Record: record}, cause: cause, took: took, parked: passed}
}

// forward writes an event's copy and then parks it. A row without a copy would lose the event, whereas a copy without a row
// is at worst written twice.
//
// If the fence cannot tell that the copy was applied meanwhile, a late row would block the key for ever. The row then comes
// first, and a redelivered event is handled again although it has one.
func (a *applier) forward(d *delivery) {
	c, to := d.copy, d.copy.Record.Topic
	if !a.remembers(d) && !a.park(d) {
		return
	}
	if err := a.member.DeadLetters.Write(d.from.Ctx, &c.Letter); err != nil {
		d.waits++
		d.queued.Due = time.Now().Add(a.backoff.Pause(d.waits))
		d.explainWait(offsetmeta.Forward, nil)
		if d.from.Ctx.Err() == nil && a.health.ReportWait(d.from.Ctx, &d.waiting, "writes to "+to, err) {
			a.log(d).Error("cannot forward failed event; its key is blocked until the write succeeds", "to", to, "error", err)
		}
		return
	}
	if !a.park(d) {
		return
	}
	d.finish()
	log := a.logAttempt(d, d.past+d.failures).With("to", to, "class", classOf(c.cause), "error", c.cause)
	if to != a.DeadLetterTopic {
		a.Hooks.Handled(a.Group, d.event.Topic, ResultRetry, c.took)
		log.Warn("event failed; moved to a retry topic")
		return
	}
	if a.Hooks.Handled(a.Group, d.event.Topic, ResultDead, c.took); a.Hooks.DeadLettered != nil {
		a.Hooks.DeadLettered(a.Group, d.event.Topic, classOf(c.cause))
	}
	log.Error("event is dead", "next", "postrider deadletters show --group "+shellquote.Word(a.Group)+" "+shellquote.Operand(d.id))
}

// park records that an event is in another topic, unless it was already applied from there. Both sides lock the event's
// row first and the fence second, so one waits for the other and sees what it did.
func (a *applier) park(d *delivery) bool {
	if d.copy.parked {
		return true
	}
	result := a.pool.Run(d.from.Ctx, rowLocks{a, batch{d}}, func(ctx context.Context, tx *txn.Tx) error {
		t, applied := &attempt{applier: a, tx: tx, deliveries: batch{d}}, false
		err := a.parked.Insert(ctx, t.rows(), d.parkedRow())
		if err = cmp.Or(err, batch{d}.checkTrust()); err == nil && a.remembers(d) {
			err = t.undone(ctx, func() (err error) { applied, err = a.isApplied(ctx, t.rows(), d); return err })
		}
		if err != nil || applied {
			return err
		}
		defer a.parkedIn(d.event.Topic).Add(inbox.KeyText(d.event.Key))
		return tx.Commit()
	})
	if d.copy.parked = result.Err == nil; !d.copy.parked {
		a.retryParking(d, result)
	}
	return d.copy.parked
}

func (a *applier) retryParking(d *delivery, result failure.Attempt) {
	a.noticeOutage(d.from.Ctx, result)
	d.queued.Due = time.Now().Add(a.reportOwnFailure(d.from.Ctx, d.tries, result.Err, "cannot park a failed event; retrying"))
	d.explainWait(offsetmeta.Database, result.Err)
}

// withdrawCopy gives up the unsent copy of an event that only followed its key, if that key has been freed since.
func (a *applier) withdrawCopy(d *delivery) bool {
	if classOf(d.copy.cause) == ClassBehind && d.copy.Unsent() {
		a.pool.Run(d.from.Ctx, nil, func(ctx context.Context, _ *txn.Tx) error {
			parked, behind, err := a.lookUpParked(ctx, d)
			if err == nil && !parked && !behind {
				d.copy = nil
			}
			return err
		})
	}
	return d.copy == nil
}

// delayCopy makes an unfinished copy of a copy wait for its original again. A failover may have lost its row since the
// attempt, and a new one would precede those of its key's earlier events.
func (a *applier) delayCopy(d *delivery) (delayed bool) {
	if d.copy.parked || !a.isOwnTopic(d.from.At.Topic) {
		return false
	}
	result := a.pool.Run(d.from.Ctx, nil, func(ctx context.Context, _ *txn.Tx) error {
		positions := a.member.Rows()
		_, _, err := a.lookUpParked(ctx, d)
		delayed = err == nil && a.awaitsOriginal(ctx, d, positions)
		return err
	})
	if result.Err != nil {
		a.retryParking(d, result)
	} else if delayed {
		d.queued.Due = time.Now().Add(kafka.OriginalCheck)
	}
	return delayed || result.Err != nil
}
