package deadletters

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
)

// Copy is a record from which a parked event, or its discard, can be sent to its group again without an open letter.
type Copy struct {
	Original
	Do State // It is Discarded if the event was, and otherwise Replayed.

	group string
	topic string // This is the dead-letter topic, or the event's own.
	stub  stub
}

// Recover finds the copies of one key's lost events, by id: an event's closed letter, or else the record at its offset. An event
// with an open letter gets a copy only if it was discarded, and has failed again because a restore undid that.
// The key is as inbox.KeyText spells it.
func (t *Topic) Recover(ctx context.Context, group, key string, lost, open []Original) (map[string]*Copy, error) {
	wanted, parked := map[string]string{}, slices.Concat(lost, open)
	for _, o := range parked {
		wanted[o.EventID] = o.Topic
	}
	var all map[string]*history
	r, parts, err := t.committed(ctx)
	if err == nil {
		all, err = r.histories(ctx, parts, func(l *Letter) bool {
			topic, ok := wanted[l.EventID]
			return ok && l.Group == group && l.Topic == topic && inbox.KeyText(l.Key) == key
		})
	}
	if err != nil && !isDeleted(err) {
		return nil, t.explain(err)
	}
	found := map[string]*Copy{}
	var rest []Original
	for i, o := range parked {
		switch h := all[o.EventID]; {
		case h != nil && h.decision().state == Discarded:
			found[o.EventID] = &Copy{o, Discarded, group, t.name, h.stub}
		case i >= len(lost):
		case h != nil:
			found[o.EventID] = &Copy{o, Replayed, group, t.name, h.stub}
		default:
			rest = append(rest, o)
		}
	}
	err = t.readOriginals(ctx, rest, func(o Original, rec *kgo.Record) {
		if inbox.KeyText(rec.Key) == key && o.is(rec) {
			found[o.EventID] = &Copy{o, Replayed, group, o.Topic, stub{Position: Position{o.Partition, o.Offset},
				series: series(&Letter{Group: group, Topic: o.Topic, Key: rec.Key}), origin: o.Offset, size: size(o.asLetter(group, rec))}}
		}
	})
	return found, err
}

// HasEarlier reports whether Kafka has any record of a letter's key that could be an event before it.
func (t *Topic) HasEarlier(ctx context.Context, l *Letter) (bool, error) {
	_, closed, err := t.List(ctx, Filter{Group: l.Group, Topic: l.Topic, Key: string(l.Key), States: []State{Replayed, Discarded}}, 0)
	if err != nil || closed > 0 {
		return closed > 0, err
	}
	err = t.readEvents(ctx, l.Topic, l.OriginPartition, []extent{{To: l.OriginOffset}}, func(rec *kgo.Record) error {
		if slices.Equal(rec.Key, l.Key) {
			return errEnough
		}
		return nil
	})
	if errors.Is(err, errEnough) {
		return true, nil
	}
	return false, err
}

// Parked is one key's events in the order of their rows, with the copies of those that have no open letter.
type Parked struct {
	Order  []string
	Copies map[string]*Copy
}

// arrange marks the open letters that are to be discarded again, and sorts all by their rows. Letters without a row come last.
func (k Parked) arrange(stubs []stub, ids map[Position]string) []stub {
	ranks := make(map[string]int, len(k.Order))
	for i, id := range k.Order {
		ranks[id] = i - len(k.Order)
	}
	for i := range stubs {
		if c := k.Copies[ids[stubs[i].Position]]; !stubs[i].closed && c != nil && c.Do == Discarded {
			stubs[i].copy = c
		}
	}
	idOf := func(s stub) string {
		if s.copy != nil {
			return s.copy.EventID
		}
		return ids[s.Position]
	}
	slices.SortStableFunc(stubs, func(a, b stub) int { return cmp.Compare(ranks[idOf(a)], ranks[idOf(b)]) })
	return stubs
}

// stubs leaves out the events that have an open letter.
func (k Parked) stubs(open map[Position]string) (stubs []stub) {
	reopened := map[string]bool{}
	for _, id := range open {
		reopened[id] = true
	}
	for _, id := range k.Order {
		if c := k.Copies[id]; c != nil && !reopened[id] {
			s := c.stub
			s.picked, s.copy, s.closed = true, c, true
			stubs = append(stubs, s)
		}
	}
	return stubs
}

// resend is run for a topic that does not exist, so that only the events' own records are left.
func (t *Topic) resend(ctx context.Context, r *reader, act Act) (res Result, err error) {
	w, err := t.begin(ctx)
	if err != nil {
		return res, err
	}
	defer w.close()
	if err = t.ensure(ctx, act.Filter.Group+replaySuffix, -1); err == nil {
		err = w.actOnAll(ctx, r, act.Parked.stubs(nil), act, &res)
	}
	return res, err
}

// fetch reads the letters of a batch, in its order.
func (t *Topic) fetch(ctx context.Context, r *reader, batch []stub) ([]*kgo.Record, error) {
	var inTopic []stub
	var elsewhere []Original
	isElsewhere := func(s stub) bool { return s.copy != nil && s.copy.topic != t.name }
	for _, s := range batch {
		if isElsewhere(s) {
			elsewhere = append(elsewhere, s.copy.Original)
		} else {
			inTopic = append(inTopic, s)
		}
	}
	letters, err := r.fetchAll(ctx, positions(inTopic))
	if err != nil {
		return nil, err
	}
	originals := map[string]*kgo.Record{}
	err = t.readOriginals(ctx, elsewhere, func(o Original, rec *kgo.Record) {
		if o.is(rec) {
			originals[o.EventID] = alone(rec)
		}
	})
	for i := 0; i < len(batch) && err == nil; i++ {
		if c := batch[i].copy; isElsewhere(batch[i]) && originals[c.EventID] == nil {
			err = Vanished(c.EventID)
		} else if isElsewhere(batch[i]) {
			letters = slices.Insert(letters, i, c.asLetter(c.group, originals[c.EventID]))
		}
	}
	return letters, err
}
