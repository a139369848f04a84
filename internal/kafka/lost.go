package kafka

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/health"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/internal/base/wait"
	"github.com/postrider/postrider/internal/kafka/kafkatool"
)

// checkTruncation applies Options.OffsetLost when a new leader lacks records that were already read. The client has
// by then moved back to where the logs diverge, whatever its reset policy.
func (m *Member) checkTruncation(topic string, number int32, err error) {
	var loss *kgo.ErrDataLoss
	p := m.partition(TopicPartition{topic, number})
	if p == nil || !errors.As(err, &loss) {
		return
	}
	err = fmt.Errorf("%s: the log was truncated from offset %d to %d: %d messages are gone",
		p.At, loss.ConsumedTo, loss.ResetTo, max(0, loss.ConsumedTo-loss.ResetTo))
	if m.ContinueOnLoss {
		p.log.Error("the group's offset is lost; continuing where the log was truncated", "offset", loss.ConsumedTo, "error", err)
		p.locked(func() { p.rewind(loss.ResetTo) })
		return
	}
	p.close()
	m.Fail(m.offsetLost(err, true, []TopicPartition{p.At}, "--to-offset", strconv.FormatInt(loss.ResetTo, 10)))
}

// rewind makes the committed offset follow the reader back to an earlier one. Otherwise the partition's next owner
// would skip the records that reuse the truncated offsets. p.mu is held.
func (p *Partition) rewind(to int64) {
	p.backlog.Rewind(to)
	p.epoch = -1
}

// offsetLost adds the remedies. reused says that new records may get offsets that the group has read.
func (m *Member) offsetLost(err error, reused bool, lost []TopicPartition, target ...string) error {
	var first string
	if reused {
		first = "if events are identified by offset, first see docs/consume/inbox.md#event-ids, or new ones are dropped as duplicates\n"
	}
	var args []string
	for _, at := range lost {
		args = append(args, "--topic", fmt.Sprint(at.Topic, ":", at.Partition))
	}
	reset := kafkatool.ResetOffsets(m.client.Load(), m.Group, append(args, target...)...)
	return fmt.Errorf("read as group %s: %w\n%sto continue without the lost records, run this while the group has no members: %s\n"+
		"events that their outbox still has can be replayed from there; see docs/runbook.md#when-a-consumers-offset-is-lost\n"+
		"to also accept every later loss, set Options.OffsetLost to ContinueOnLoss", m.Group, err, first, reset)
}

// describeLoss describes an offset outside the bounds.
func describeLoss(at TopicPartition, offset int64, b bounds) error {
	if offset > b.end {
		return fmt.Errorf("%s: offset %d does not exist, the partition ends at %d: it was truncated or recreated", at, offset, b.end)
	}
	return fmt.Errorf("%s: offset %d no longer exists, oldest is %d: %d messages are gone, including any transaction markers and events that were already applied", at, offset, b.start, b.start-offset)
}

// outOfRange adds the remedies. They cover all of the lost partitions, so that an operator does not meet them one by one.
func (m *Member) outOfRange(at TopicPartition, offset int64, b bounds, lost ...TopicPartition) error {
	return m.offsetLost(describeLoss(at, offset, b), offset > b.end, lost, "--to-earliest")
}

// reportGap says why a partition waits until its row has been raised to the log's start.
func (p *Partition) reportGap(offset int64, b bounds) {
	m := p.m
	m.sawGap.Store(true)
	err := fmt.Errorf("read as group %s: %w\n"+
		"to get their events from the outbox, run with the relay's configuration: postrider inbox backfill --inbox %[3]s=URL\n"+
		"to continue without them, run: postrider inbox resume --group %[3]s\n"+
		"see docs/operate/recipes.md#closing-a-gap", m.Group, describeLoss(p.At, offset, b), shellquote.Word(m.Group))
	if m.Health.Report(problemGap(p.At), health.Outage(err)) {
		p.log.Error("unread records are gone; the partition waits", "error", err)
	}
}

// findBackfill makes a member that waits at a gap read the replay topic as soon as that exists. One that holds failed events
// reads it only from then on, because it may have no ACL for it.
func (m *Member) findBackfill(ctx context.Context) {
	if !m.sawGap.Swap(false) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	name, client := m.Group+".replay", m.client.Load()
	if topics, _ := m.describeTopics(ctx, []string{name}); len(topics) > 0 && topics[0].ErrorCode == 0 {
		client.AddConsumeTopics(name)
		client.ForceMetadataRefresh()
	}
}

// lostAt applies Options.OffsetLost to an offset outside the bounds, and returns where to continue.
func (m *Member) lostAt(at TopicPartition, offset int64, b bounds, lost ...TopicPartition) (int64, error) {
	if m.ContinueOnLoss {
		m.Log.Error("the group's offset is lost; continuing from the oldest record", "topic", at.Topic,
			"partition", at.Partition, "offset", offset, "oldest", b.start, "error", describeLoss(at, offset, b))
		return b.start, nil
	}
	err := m.outOfRange(at, offset, b, lost...)
	m.Fail(err)
	return 0, err
}

// recoverOffset handles a fetch that was out of range. The partition stays paused until its bounds are known.
func (p *Partition) recoverOffset(resumeLater func()) {
	for n := 1; ; n++ {
		var next int64
		p.locked(func() { next = p.backlog.Expected() })
		known, err := p.m.listBounds(p.Ctx, []TopicPartition{p.At})
		if b, listed := known[p.At]; listed {
			if p.moveInto(b, next) {
				resumeLater()
			}
			return
		}
		p.log.Error("cannot look up the oldest offset", "error", err)
		if wait.For(p.closed, p.m.Backoff.Pause(n)) {
			return
		}
	}
}

// moveInto takes the offset that was expected before the bounds were listed. It returns false if the consumer stops instead.
func (p *Partition) moveInto(b bounds, next int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fetched = true
	switch s := p.assignment; {
	case next != p.backlog.Expected(): // It has moved meanwhile.
	case s != nil && (s.held || next < b.start): // The next checkpoint decides.
		s.log = &b
		return true
	case next < 0: // The group has no offset yet.
		p.backlog.StartAt(b.start)
	case !b.contain(next):
		if _, err := p.m.lostAt(p.At, next, b, p.At); err != nil {
			return false
		} else if next > b.end {
			p.rewind(b.start)
		}
		p.backlog.SkipTo(b.start)
	}
	p.seek()
	return true
}
