package deadletters

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// step is a dead letter of an event, whose state is Open, or an audit record of such a letter.
type step struct {
	state     State
	at        time.Time
	partition int32
}

// history is what the topic has of one event.
type history struct {
	steps []step
	open  int      // letters
	last  Original // as its last letter describes it
	stub  stub     // of that letter
}

// decision returns the action that the inbox has followed. An event can have several letters, and of the actions since the
// last one only the first had an effect: to discard the spare letter of a replayed event does not discard the event.
func (h *history) decision() (d step) {
	if slices.ContainsFunc(h.steps, func(s step) bool { return s.partition != h.steps[0].partition }) { // It has no key.
		slices.SortStableFunc(h.steps, func(a, b step) int { return a.at.Compare(b.at) })
	}
	for i, s := range h.steps {
		if i == 0 || s.state != Open && h.steps[i-1].state == Open {
			d = s
		}
	}
	return d
}

// closedAt is when the operator acted.
func closedAt(a audit, rec *kgo.Record) time.Time {
	if a.at.IsZero() {
		return rec.Timestamp
	}
	return a.at
}

// histories reads those of the events that have a wanted letter, by id.
func (r *reader) histories(ctx context.Context, parts map[int32]extent, wanted func(*Letter) bool) (map[string]*history, error) {
	all := map[string]*history{}
	for _, partition := range slices.Sorted(maps.Keys(parts)) {
		open := map[int64]*history{}
		err := r.Read(ctx, partition, parts[partition], func(rec *kgo.Record) error {
			if a, ok := readAudit(rec); ok {
				if h := open[a.of.Offset]; h != nil {
					h.steps, h.open = append(h.steps, step{a.state, closedAt(a, rec), partition}), h.open-1
					delete(open, a.of.Offset)
				}
			} else if l := read(rec); dead(rec) && wanted(&l) {
				h := cmp.Or(all[l.EventID], &history{})
				if l.EventID == h.last.positionID() && h.stub.produced != produced(rec) { // The topic was recreated.
					h = &history{}
				}
				h.steps, h.open = append(h.steps, step{Open, l.Time, partition}), h.open+1
				h.last = Original{EventID: l.EventID, Topic: l.Topic, Partition: l.OriginPartition, Offset: l.OriginOffset}
				h.stub = stub{Position: l.Position, series: series(&l), origin: l.OriginOffset, produced: produced(rec), size: size(rec)}
				all[l.EventID], open[rec.Offset] = h, h
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// Discard is an event that an operator has discarded.
type Discard struct {
	EventID string
	At      time.Time
}

// Discards returns a group's discarded events, oldest first. It leaves out an event whose id is its position, unless the
// record is still there: in a recreated topic, that id is another event's.
func (t *Topic) Discards(ctx context.Context, group string) ([]Discard, error) {
	discarded := map[string]bool{}
	r, parts, err := t.committed(ctx)
	if err == nil {
		err = r.letters(ctx, parts, func(l *Letter, _ *kgo.Record) error {
			if l.Group == group && l.State == Discarded && l.EventID != "" {
				discarded[l.EventID] = true
			}
			return nil
		})
	}
	var all map[string]*history
	if err == nil && len(discarded) > 0 {
		all, err = r.histories(ctx, parts, func(l *Letter) bool { return l.Group == group && discarded[l.EventID] })
	}
	if err != nil {
		return nil, t.explain(err)
	}
	var found []Discard
	var positional []Original
	for id, h := range all {
		if d := h.decision(); d.state == Discarded && id == h.last.positionID() {
			positional = append(positional, h.last)
		} else if d.state == Discarded {
			found = append(found, Discard{id, d.at})
		}
	}
	err = t.readOriginals(ctx, positional, func(o Original, rec *kgo.Record) {
		if h := all[o.EventID]; h.stub.produced == originTime(rec).UnixMilli() {
			found = append(found, Discard{o.EventID, h.decision().at})
		}
	})
	slices.SortFunc(found, func(a, b Discard) int { return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.EventID, b.EventID)) })
	return found, err
}

// committed starts a read of all that the topic holds.
func (t *Topic) committed(ctx context.Context) (*reader, map[int32]extent, error) {
	r, err := newReader(ctx, t.c, t.name)
	if err != nil {
		return nil, nil, err
	}
	parts, err := r.Committed(ctx)
	return r, parts, err
}
