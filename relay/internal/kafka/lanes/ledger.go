package lanes

import (
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/task"
)

// ledger lists a lane's progress whose rows may be unmarked. Everything that is committed for the lane is derived from it,
// so that the next owner finds exactly that progress. It is guarded by Ownership.mu.
type ledger struct {
	records     []int64 // offsets of progress records, ascending
	next        int64   // the offset after the last record that is known
	inline      []progress.Inline
	uncommitted []uint64 // numbers of the inline lists whose transactions have not ended
	unmarked    progress.Unmarked
	writtenAt   time.Time // of the latest progress
	outdated    bool      // The committed progress may list rows that are marked by now.
}

// offset is where the next owner must start to read.
func (l *ledger) offset() int64 {
	if len(l.records) > 0 {
		return l.records[0]
	}
	return l.next
}

func (l *ledger) addRecords(first, end int64) {
	if i, listed := slices.BinarySearch(l.records, first); !listed {
		l.records = slices.Insert(l.records, i, first)
	}
	l.next = max(l.next, end)
}

func (l *ledger) removeRecord(offset int64) (removed bool) {
	i, listed := slices.BinarySearch(l.records, offset)
	if listed {
		l.records = slices.Delete(l.records, i, i+1)
	}
	return listed
}

func (l *ledger) inlineIndex(number uint64) int {
	return slices.IndexFunc(l.inline, func(list progress.Inline) bool { return list.Number == number })
}

func (l *ledger) endTransaction(number uint64) {
	l.uncommitted = slices.DeleteFunc(l.uncommitted, func(n uint64) bool { return n == number })
}

// update changes the ledgers of those lanes that have one.
func (o *Ownership) update(change func(*ledger), lanes ...int32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, number := range lanes {
		if l := o.lane(number).ledger; l != nil {
			change(l)
		}
	}
}

// outdate schedules a commit that drops marked rows from the lane's progress. It is called with mu held.
func (o *Ownership) outdate(l *ledger) {
	l.outdated = true
	task.Signal(o.outdated)
}

func (o *Ownership) setLow(number int32, low string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.lane(number).low = low
}

// Offset returns what a transaction must commit for a lane. The offset is -1 if the lane has no ledger.
func (o *Ownership) Offset(number int32) control.Commit {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.offsetOf(o.lane(number))
}

func (o *Ownership) offsetOf(l *lane) control.Commit {
	m, offset := o.identity(), int64(-1)
	if m.Low = l.low; o.topic.Conn.Config.InstanceID != "" {
		m.Member = o.member.ID
	}
	if l.ledger != nil {
		offset, m.Inline, m.Unmarked = l.ledger.offset(), l.ledger.inline, l.ledger.unmarked
		if !l.ledger.writtenAt.IsZero() {
			m.At = l.ledger.writtenAt.UnixMilli()
		}
	}
	return control.Commit{Offset: offset, Metadata: m.Encode()}
}

// AddRecord holds a lane's offset at or below a progress record that was acknowledged.
func (o *Ownership) AddRecord(lane int32, offset int64) {
	o.update(func(l *ledger) {
		l.addRecords(offset, offset+1)
		l.writtenAt = time.Now()
	}, lane)
}

// RemoveRecord undoes AddRecord once the record's rows are marked, or its transaction has aborted.
func (o *Ownership) RemoveRecord(lane int32, offset int64) {
	o.update(func(l *ledger) {
		if l.removeRecord(offset) {
			o.outdate(l)
		}
	}, lane)
}

// skipBinding moves the first lane's offset past a binding record, which lists no rows. It does nothing if unknown records
// come before it, because they may be progress that is not acknowledged yet.
func (o *Ownership) skipBinding(offset int64) {
	o.update(func(l *ledger) {
		if l.next == offset {
			l.next++
		}
	}, progress.FirstLane)
}

// AddInline adds a transaction's rows to the metadata of all its lanes or of none, and returns a number for them. It returns
// 0 if the transaction must write records instead: if the metadata is full, or a commit of the committer could hide it.
func (o *Ownership) AddInline(rows map[int32]string) (number uint64) {
	const listOverhead = 32
	o.mu.Lock()
	defer o.mu.Unlock()
	for n, list := range rows {
		l := o.lane(n)
		if o.inlineDisabled || l.committing || l.phase != owned || len(o.offsetOf(l).Metadata)+len(list)+listOverhead > progress.MaxMetadata {
			return 0
		}
	}
	o.inlineNumber++
	for n, list := range rows {
		l := o.lane(n).ledger
		l.inline = append(l.inline, progress.Inline{Number: o.inlineNumber, Rows: list})
		l.uncommitted, l.writtenAt = append(l.uncommitted, o.inlineNumber), time.Now()
	}
	return o.inlineNumber
}

// ConfirmInline records that the transaction has committed.
func (o *Ownership) ConfirmInline(lanes []int32, number uint64) {
	o.update(func(l *ledger) { l.endTransaction(number) }, lanes...)
}

// RemoveInline undoes AddInline once the rows are marked, or the transaction has aborted.
func (o *Ownership) RemoveInline(lanes []int32, number uint64) {
	o.update(func(l *ledger) {
		if i := l.inlineIndex(number); i >= 0 {
			l.inline = slices.Delete(l.inline, i, i+1)
			l.endTransaction(number)
			o.outdate(l)
		}
	}, lanes...)
}

// HasInline reports whether this relay has owned a lane without a break since AddInline, so that no other has committed to it.
func (o *Ownership) HasInline(lane int32, number uint64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	l := o.lane(lane)
	return l.phase != unowned && l.ledger.inlineIndex(number) >= 0
}

// DisableInline is called when a broker has rejected the metadata as too large.
func (o *Ownership) DisableInline() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.inlineDisabled {
		o.inlineDisabled = true
		o.topic.Conn.Log.Info("offset.metadata.max.bytes on the brokers is too small; writing progress records instead, which slows small transactions", "group", o.topic.Name)
	}
}

// idleFor returns the owned lanes that have had no transaction for so long.
func (o *Ownership) idleFor(d time.Duration) []int32 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.where(func(l *lane) bool { return l.phase == owned && time.Since(l.ledger.writtenAt) >= d })
}

// takeOutdated returns the idle lanes whose ledgers are outdated, and schedules another call for the busy ones. Beside a
// busy lane, the idle ones wait until one of them is overdue, and then share a commit.
func (o *Ownership) takeOutdated() []int32 {
	o.mu.Lock()
	defer o.mu.Unlock()
	var busy, overdue bool
	for _, l := range o.lanes {
		if l.phase == owned {
			idle := time.Since(l.ledger.writtenAt)
			busy, overdue = busy || idle < retireAfter, overdue || l.ledger.outdated && idle >= retireBesideTraffic
		}
	}
	return o.where(func(l *lane) bool {
		if l.ledger == nil || !l.ledger.outdated {
			return false
		}
		if l.phase != owned || time.Since(l.ledger.writtenAt) < retireAfter || busy && !overdue {
			o.outdate(l.ledger)
			return false
		}
		l.ledger.outdated = false
		return true
	})
}

// beginCommit returns the offsets for the committer, and keeps inline progress out of their lanes until endCommit. With a
// claimant it returns them all. Otherwise it returns those of owned lanes that have changed, unless a transaction with
// inline progress is open in them.
func (o *Ownership) beginCommit(lanes []int32, claimant *control.Member) (control.Member, map[int32]control.Commit) {
	o.mu.Lock()
	defer o.mu.Unlock()
	m, commits := o.currentMember(), map[int32]control.Commit{}
	if claimant != nil {
		m = *claimant
	}
	if m.ID == "" {
		return m, nil
	}
	for _, number := range lanes {
		l := o.lane(number)
		c := o.offsetOf(l)
		if claimant != nil || l.phase == owned && c != l.committed && len(l.ledger.uncommitted) == 0 {
			c.Offset = max(c.Offset, 0)
			commits[number], l.committing = c, true
		}
	}
	return m, commits
}

// endCommit is called once the outcome of every earlier commit is final. committed is nil if it is not known to have succeeded.
func (o *Ownership) endCommit(committed map[int32]control.Commit) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, l := range o.lanes {
		l.committing = false
	}
	for number, c := range committed {
		o.lane(number).committed = c
	}
}
