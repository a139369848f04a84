package lanes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
)

// unmarkedWriter gives each such row a progress record of its own, so that its transaction's record and slot can be reused.
// The lane's offset stays at or below that record, and any later owner reads it.
//
// The records are written again when the lane's partition has grown. A takeover would otherwise read all progress since,
// and mark rows that an operator has reset in order to resend them.
type unmarkedWriter struct {
	topic     *control.Topic
	ownership *Ownership
	source    *keeper
	busy      chan struct{} // holds a token while saved is in use
	saved     map[int32]savedRows
}

// savedRows is where the records of a lane's unmarked rows are.
type savedRows struct {
	ledger     *ledger // under which they were written, if any
	version    uint64
	first, end int64 // end is 0 without records
}

// laneSave is one lane's part of a save.
type laneSave struct {
	savedRows
	lane    int32
	records []*kgo.Record
	summary progress.Unmarked
	done    func()
}

func newUnmarkedWriter(topic *control.Topic, o *Ownership) *unmarkedWriter {
	return &unmarkedWriter{topic: topic, ownership: o, busy: make(chan struct{}, 1), saved: map[int32]savedRows{}}
}

// run saves the rows as they change, until ctx ends.
func (w *unmarkedWriter) run(ctx context.Context) {
	for {
		select {
		case <-w.source.UnmarkedChanged():
		case <-time.After(w.topic.Conn.Options.Shared.Interval(5 * time.Second)):
		case <-ctx.Done():
			return
		}
		w.trySave(ctx, control.AllLanes(w.topic.Lanes))
	}
}

// trySave is for callers that can go on after a failure, which leaves the earlier progress in place.
func (w *unmarkedWriter) trySave(ctx context.Context, lanes []int32) {
	if err := w.save(ctx, lanes); err != nil && ctx.Err() == nil {
		w.topic.NoticeError(err)
		w.topic.Conn.Log.Warn("progress of unmarked rows could not be saved", "topic", w.topic.Name, "error", err)
	}
}

func (w *unmarkedWriter) save(ctx context.Context, lanes []int32) error {
	select {
	case w.busy <- struct{}{}:
		defer func() { <-w.busy }()
	case <-ctx.Done():
		return ctx.Err()
	}
	var saves []laneSave
	var records []*kgo.Record
	for _, lane := range lanes {
		if s, needed := w.plan(lane); needed {
			saves, records = append(saves, s), append(records, s.records...)
		}
	}
	results, err := w.topic.Produce(ctx, records...)
	if err != nil {
		return err
	}
	for _, s := range saves {
		if i := slices.IndexFunc(results, func(r kgo.ProduceResult) bool { return r.Err != nil && r.Record.Partition == s.lane }); i >= 0 {
			err = errors.Join(err, fmt.Errorf("save the unmarked rows of lane %d: %w", s.lane, results[i].Err))
			continue
		}
		w.pin(s)
		s.done()
	}
	return err
}

func (w *unmarkedWriter) plan(lane int32) (s laneSave, needed bool) {
	last, grown := w.saved[lane], false
	w.ownership.update(func(l *ledger) { s.ledger, grown = l, l != last.ledger || l.next > last.end }, lane)
	rows, version, done := w.source.Unmarked(lane)
	if version == last.version && (len(rows) == 0 || !grown) {
		return s, false
	}
	s.lane, s.version, s.done = lane, version, done
	if s.ledger == nil && w.topic.Flows > 0 {
		return s, true // The next owner reads the committed progress, which this relay can no longer change.
	}
	if len(rows) > 0 { // A text id may not fit the metadata.
		s.summary = progress.Unmarked{Events: len(rows), Oldest: event.RowID(fmt.Sprintf("%.100s", rows[0].Row))}
	}
	for _, row := range rows {
		s.records = append(s.records, progress.UnmarkedRecord(w.topic.Name, lane, row))
	}
	return s, true
}

// pin holds the lane's offset at the new records instead of the previous ones.
func (w *unmarkedWriter) pin(s laneSave) {
	last := w.saved[s.lane]
	if n := len(s.records); n > 0 {
		s.first, s.end = s.records[0].Offset, s.records[n-1].Offset+1
	}
	w.saved[s.lane] = s.savedRows
	w.ownership.update(func(l *ledger) {
		l.unmarked = s.summary
		w.ownership.outdate(l)
		if l == last.ledger && last.end > 0 {
			l.removeRecord(last.first)
		}
		if l == s.ledger && s.end > 0 {
			l.addRecords(s.first, s.end)
		}
	}, s.lane)
}
