package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay"
	sharing "github.com/postrider/postrider/relay/internal/share"
)

// A published row that the table refuses to mark gets a progress record of its own, so that its transaction's record and
// slot can be reused. The lane's committed offset stays at or below that record, and any later owner reads it.
//
// These records need no transaction. They are keyed by row and event, so compaction, a late request or a former owner can
// only replace one with the same fact. They are written again when the lane's log has grown: a takeover would otherwise
// read all progress since, and mark rows that an operator has reset in order to resend them.

// unmarkedKeeper is a relay.LaneKeeper that reports such rows.
type unmarkedKeeper interface {
	Unmarked(lane int32) (rows []relay.SentRow, version uint64, saved func())
	UnmarkedChanged() <-chan struct{}
}

// savedRows is where the records of a lane's unmarked rows are.
type savedRows struct {
	log        *laneLog // the ownership they were written under; nil for none
	version    uint64
	first, end int64 // end is 0 without records
}

// unmarkedSummary goes into a lane's offset metadata, for postrider status.
type unmarkedSummary struct {
	Events int         `json:"events"`
	Oldest relay.RowID `json:"oldest"`
}

// rowSave is one lane's part of saveUnmarked.
type rowSave struct {
	savedRows
	lane    int32
	records []*kgo.Record
	summary unmarkedSummary
	done    func()
}

// keepUnmarked saves unmarked rows as they change, until ctx ends.
func (g *Group) keepUnmarked(ctx context.Context) {
	const refresh = 5 * time.Second
	keeper, ok := g.keeper.(unmarkedKeeper)
	if !ok {
		return
	}
	for {
		select {
		case <-keeper.UnmarkedChanged():
		case <-time.After(sharing.Interval(ctx, refresh)):
		case <-ctx.Done():
			return
		}
		g.trySaveUnmarked(ctx, allLanes(g.o.Lanes))
	}
}

// trySaveUnmarked is for callers that can go on after a failure, which leaves the earlier progress in place.
func (g *Group) trySaveUnmarked(ctx context.Context, lanes []int32) {
	if err := g.saveUnmarked(ctx, lanes); err != nil && ctx.Err() == nil {
		g.doubt(err)
		g.log.Warn("progress of unmarked rows could not be saved", "topic", g.topic, "error", err.Error())
	}
}

func (g *Group) saveUnmarked(ctx context.Context, lanes []int32) error {
	keeper, ok := g.keeper.(unmarkedKeeper)
	if !ok {
		return nil
	}
	select {
	case g.saving <- struct{}{}:
		defer func() { <-g.saving }()
	case <-ctx.Done():
		return ctx.Err()
	}
	var saves []rowSave
	var records []*kgo.Record
	for _, lane := range lanes {
		if s, needed := g.planSave(keeper, lane); needed {
			saves, records = append(saves, s), append(records, s.records...)
		}
	}
	results, err := g.produceProgress(ctx, records)
	if err != nil {
		return err
	}
	for _, s := range saves {
		i := slices.IndexFunc(results, func(r kgo.ProduceResult) bool { return r.Err != nil && r.Record.Partition == s.lane })
		if i >= 0 {
			err = errors.Join(err, fmt.Errorf("save the unmarked rows of lane %d: %w", s.lane, results[i].Err))
			continue
		}
		g.pin(s)
		s.done()
	}
	return err
}

func (g *Group) planSave(keeper unmarkedKeeper, lane int32) (s rowSave, needed bool) {
	last, grown := g.saved[lane], false
	g.atLog(lane, func(l *laneLog) { s.log, grown = l, l != last.log || l.next > last.end })
	rows, version, done := keeper.Unmarked(lane)
	if version == last.version && (len(rows) == 0 || !grown) {
		return s, false
	}
	s.lane, s.version, s.done = lane, version, done
	if s.log == nil && g.o.Flows > 0 {
		return s, true // the next owner reads the committed progress, which this relay can no longer change
	}
	if len(rows) > 0 {
		s.summary = unmarkedSummary{len(rows), relay.RowID(fmt.Sprintf("%.100s", rows[0].Row))} // a text id may not fit the metadata
	}
	for i, r := range rows {
		s.records = append(s.records, &kgo.Record{Topic: g.topic, Partition: lane,
			Key: fmt.Appendf(nil, "unmarked/%s/%x", r.Row, r.Event), Value: encodeProgress(rows[i : i+1])})
	}
	return s, true
}

// produceProgress uses a client of its own, which can be abandoned with requests in flight.
func (g *Group) produceProgress(ctx context.Context, records []*kgo.Record) (kgo.ProduceResults, error) {
	if len(records) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, g.lend.cfg.requestTimeout)
	defer cancel()
	client, err := g.lend.newSeededClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(maxNote))
	if err != nil {
		return nil, fmt.Errorf("create a Kafka client: %w", err)
	}
	defer client.Close()
	answers := make(chan kgo.ProduceResults, 1)
	go func() { answers <- client.ProduceSync(ctx, records...) }()
	select {
	case results := <-answers:
		return results, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("save unmarked rows: %w", ctx.Err())
	}
}

// pin holds the lane's offset at the new records instead of the previous ones.
func (g *Group) pin(s rowSave) {
	last := g.saved[s.lane]
	if n := len(s.records); n > 0 {
		s.first, s.end = s.records[0].Offset, s.records[n-1].Offset+1
	}
	g.saved[s.lane] = s.savedRows
	g.atLog(s.lane, func(l *laneLog) {
		l.unmarked = s.summary
		g.outdate(l)
		if l == last.log && last.end > 0 {
			l.pending = slices.DeleteFunc(l.pending, func(offset int64) bool { return offset == last.first })
		}
		if l == s.log && s.end > 0 {
			i, _ := slices.BinarySearch(l.pending, s.first)
			l.pending, l.next = slices.Insert(l.pending, i, s.first), max(l.next, s.end)
		}
	})
}
