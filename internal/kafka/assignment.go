package kafka

import (
	"cmp"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/backlog"
	"github.com/postrider/postrider/internal/base/wait"
	"github.com/postrider/postrider/internal/position"
	"github.com/postrider/postrider/internal/position/offsetmeta"
)

// assignment is how far a partition has got in this member's database. The partition's mutex guards it.
//
// A partition is fetched from Kafka's offset at once, but is held until its row has been read. That usually confirms the
// offset, and otherwise the records are dropped.
type assignment struct {
	name position.Row // It is zero until the offset and the topic's id are known.
	got  time.Time    // When it was assigned to this member.

	held    bool  // No handler may run until the partition has started.
	started bool  // It has started at least once.
	latest  bool  // Options.Start has chosen the offset, which a row overrules.
	fetched int64 // Where the client began, or None.

	saved    int64         // The offset that may be committed. Before the first start, it is the one that Kafka has.
	mark     position.Mark // The mark that goes with it.
	assigned int64         // The time in that mark.
	row      int64         // The row as it was last read.
	needs    int64         // What the row of a held partition must first be raised to, or None.
	log      *bounds       // The bounds that the next checkpoint must compare with the row, if any.
}

// anyBounds stand for those that are not known. A fetch then shows whether the offset exists.
var anyBounds = bounds{end: math.MaxInt64}

// partitionOffsets is what Kafka has said of a partition that was just assigned.
type partitionOffsets struct {
	offset  int64 // The group's, or negative.
	latest  bool  // Options.Start has chosen it.
	answer  *kmsg.OffsetFetchResponse
	topicID [16]byte
	hasID   bool    // Kafka has answered, perhaps that it has no ids.
	log     *bounds // It is nil if the leader has not answered.
}

func (o partitionOffsets) complete() bool { return o.hasID && (o.offset >= 0 || o.log != nil) }

// markAt never takes an offset for an operator's without having seen its metadata.
func (o partitionOffsets) markAt(at TopicPartition) (mark position.Mark, assigned int64) {
	if o.latest {
		return position.Unmarked, 0
	}
	for _, g := range cmp.Or(o.answer, &kmsg.OffsetFetchResponse{}).Groups {
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				if p.Partition == at.Partition && (t.Topic == at.Topic || t.Topic == "" && t.TopicID == o.topicID) {
					metadata := *cmp.Or(p.Metadata, new(string))
					report, _ := offsetmeta.Decode(metadata)
					return offsetmeta.MarkOf(metadata, o.offset, o.topicID), report.Assigned
				}
			}
		}
	}
	return position.Saved, 0
}

// learn asks Kafka for what the assignment could not find out.
func (p *Partition) learn(o partitionOffsets) {
	for n := 1; !o.complete(); n++ {
		if wait.For(p.closed, p.m.Backoff.Pause(n)) {
			return
		}
		o.topicID, o.hasID = p.m.currentIDs(p.Ctx, []string{p.At.Topic})[p.At.Topic]
		known, _ := p.m.listBounds(p.Ctx, []TopicPartition{p.At})
		if b, listed := known[p.At]; listed {
			o.log = &b
		}
	}
	p.track(o)
}

// track hands a partition to the checkpoints, as soon as its row can be named.
func (p *Partition) track(o partitionOffsets) {
	if p.assignment == nil {
		return
	} else if !o.complete() {
		p.m.running.Go(func() { p.learn(o) })
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.assignment
	p.topicID, s.name, s.log = o.topicID, position.RowOf(p.At.Topic, o.topicID, p.At.Partition), o.log
	s.mark, s.assigned = o.markAt(p.At)
	s.latest = o.latest
	if s.saved = o.offset; o.offset < 0 || s.mark == position.Stale {
		s.saved, s.mark = position.None, position.Saved
	}
}

// Trusts reports whether the partition has not been held since a run with these Doubts was taken.
func (p *Partition) Trusts(doubts int64) bool { return p.doubts.Load() == doubts }

// Distrust makes the partitions start again before any further handler runs. A database that did not answer may come back
// without its last effects.
func (m *Member) Distrust() {
	for _, p := range m.Owned() {
		p.locked(p.hold)
	}
}

// held requires p.mu.
func (p *Partition) held() bool {
	return p.awaitsCheckpoint || p.assignment != nil && p.assignment.held
}

// hold requires p.mu.
func (p *Partition) hold() {
	if s := p.assignment; s != nil {
		s.held, s.needs = true, position.None
	} else if p.awaitsCheckpoint = p.m.Positions != nil; !p.awaitsCheckpoint {
		return
	}
	p.doubts.Add(1)
}

// claim is what one partition asks of a checkpoint.
type claim struct {
	position.Rise // To is None if it only reads, and From if the row is missing.
	name          position.Row
	doubts        int64
	log           *bounds // Only bounds from before the row was read can show a gap.
}

// claim returns false if the partition takes no part in checkpoints.
func (p *Partition) claim() (claim, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.assignment
	if s == nil {
		return claim{doubts: p.doubts.Load()}, p.awaitsCheckpoint
	} else if s.name == (position.Row{}) {
		return claim{}, false
	}
	c := claim{position.Rise{From: s.row, To: p.backlog.Offset()}, s.name, p.doubts.Load(), s.log}
	if s.held {
		c.To = s.needs
	}
	return c, true
}

// settle takes the rows as they stand after a claim, and reports whether the partition needs a further write.
func (p *Partition) settle(c claim, rows map[position.Row]int64) (again bool) {
	row, found := rows[c.name]
	if !found {
		row = position.None
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.assignment
	if c.doubts != p.doubts.Load() {
		return true
	}
	if s == nil {
		p.awaitsCheckpoint = false
		p.m.Applier.Restarted()
		p.startWorkers()
		return false
	}
	if p.newTopicID != [16]byte{} { // The old topic cannot be read again, and the next client starts the new one.
		s.held = false
		p.startWorkers()
		return false
	}
	switch s.row = row; {
	case s.held:
	case row == position.None && !position.Missed(rows[position.SinceRow], s.assigned): // The tables were emptied.
		return true
	case row < max(c.From, c.To):
		p.hold()
	default:
		if s.saved = c.To; c.log != nil && c.log == s.log && !p.closing {
			p.passDeleted(*c.log)
		}
		return false
	}
	return !p.closing && (c.log != s.log || p.start(rows))
}

// start decides where a held partition is read from, and reports whether its row must first be raised. p.mu is held.
func (p *Partition) start(rows map[position.Row]int64) (again bool) {
	s := p.assignment
	b := *cmp.Or(s.log, &anyBounds)
	if !s.started && s.row != position.None && s.needs == position.None { // Its earlier owner need not have committed.
		p.inherited.Store(b.end)
	}
	if s.latest && s.row != position.None { // The group's offsets have expired.
		s.mark = position.Saved
	}
	facts := position.Facts{Offset: s.saved, Mark: s.mark, Row: s.row, LogStart: b.start, LogEnd: b.end, Since: rows[position.SinceRow], Assigned: s.assigned}
	start, row := position.Start(facts)
	switch {
	case start > b.end:
		p.lose(start, b)
		return false
	case row > s.row:
		if row != s.needs {
			p.warnOfUnseen(facts, rows)
		}
		s.needs = row
		return true
	case row < b.start:
		p.reportGap(row, b)
		return false
	case start < s.saved:
		p.log.Warn("the group's offset is ahead of this database; reading again from the database's position",
			"offset", s.saved, "position", row, "meaning", "the database was restored, or a member with another database has read for this group")
	}
	switch {
	case s.started && p.backlog.Restart(start):
		p.seek()
	case !s.started && start != s.fetched:
		p.backlog = backlog.New(p.m.KeylessUnordered)
		p.backlog.StartAt(start)
		p.seek()
	}
	if p.doubts.Load() > 0 {
		p.m.Applier.Restarted()
	}
	s.held, s.started, s.saved, s.mark, s.log = false, true, start, position.Saved, nil
	s.assigned = s.got.UnixMilli()
	p.m.hasStarted.Store(true)
	p.m.Health.Clear(problemGap(p.At))
	p.limitBuffer()
	p.startWorkers()
	return false
}

// warnOfUnseen names the records that a starting partition will not bring to this database. p.mu is held.
func (p *Partition) warnOfUnseen(f position.Facts, rows map[position.Row]int64) {
	if first, last, skips := position.Skipped(f); skips {
		p.log.Warn("the group's offset was moved past this database's position", "first_offset", first, "last_offset", last,
			"meaning", "this database will never get these offsets, unless a member without positions has applied them")
	}
	if f.Row != position.None {
		return
	}
	if reached := position.Predecessor(rows, p.assignment.name); reached != position.None {
		p.log.Warn("this database has a position in an earlier topic with this name, so the topic was recreated", "old_position", reached,
			"meaning", "this database will never get what the old topic had from that offset on")
	}
}

// passDeleted follows a fetch from before the log's start. Records below the row are no loss. At a gap, the events that were
// fetched before it are still applied, and each checkpoint looks again. p.mu is held.
func (p *Partition) passDeleted(b bounds) {
	if reached := max(p.backlog.Expected(), p.assignment.row); reached < b.start {
		p.reportGap(reached, b)
		return
	}
	p.assignment.log = nil
	p.m.Health.Clear(problemGap(p.At))
	p.backlog.SkipTo(b.start)
	p.seek()
}

// lose stops the consumer for an offset beyond the log's end. p.mu is held.
func (p *Partition) lose(offset int64, b bounds) {
	p.hold()
	p.assignment.name = position.Row{}
	p.m.Fail(p.m.outOfRange(p.At, offset, b, p.At))
}
