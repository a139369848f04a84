package deadletters

import (
	"cmp"
	"context"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/base/diagnosis"
)

// maxOpen bounds the open letters that one command looks at, at some 80 bytes each.
const maxOpen = 1_000_000

// stub is what a plan keeps of an open letter.
type stub struct {
	Position
	series    uint64 // of the letters with one key, whose order counts; 0: none
	origin    int64  // offset in the origin's partition; -1: not told
	produced  int64  // the origin's timestamp in Unix milliseconds; 0: not told
	partition int32  // of the origin
	size      int32
	picked    bool
	late      bool // written after a replay was decided on
	behind    bool // parked behind another event of its key
	facts     Facts
	check     *copyCheck
	copy      *Copy // of Act.Parked, which then decides what is done
	closed    bool  // it is that copy, and no open letter
}

// compare orders the letters of one series as their events came. A letter that was retried for long may have been
// written behind that of a later event.
//
// Offsets do not compare across partitions, or across a recreated topic. A producer can set any timestamp, so those overrule
// the offsets only together with the letters' own order. A mistake costs another replay, because consumers check the order.
func compare(a, b stub) int {
	byPosition, byTime := a.compare(b.Position), 0
	if a.produced != 0 && b.produced != 0 {
		byTime = cmp.Compare(a.produced, b.produced)
	}
	if a.partition == b.partition && a.origin >= 0 && b.origin >= 0 && a.origin != b.origin && byTime != byPosition {
		return cmp.Compare(a.origin, b.origin)
	}
	return cmp.Or(byTime, byPosition)
}

// plan is which letters are to be acted on, in which order.
type plan struct {
	stubs   []stub
	targets map[string]bool  // the topics that they go to; true: a group's own, which is made when it is missing
	absent  []error          // why named letters are not among them
	beyond  int              // letters that are meant and beyond the act's limit
	freed   map[uint64]int64 // by series, the last origin offset of the keys whose every letter is picked
	behind  int              // letters of the group that stay open and are parked behind others
	blocked []string         // the keys that have both such a letter and a picked one
}

var seed = maphash.MakeSeed()

// series is the same for letters whose order among each other counts.
func series(l *Letter) uint64 {
	if l.Key == nil {
		return 0
	}
	return maphash.Comparable(seed, [3]string{l.Group, l.Topic, string(l.Key)}) | 1
}

// choose finds the open letters that act means.
func (t *Topic) choose(ctx context.Context, r *reader, parts map[int32]extent, act Act) (*plan, error) {
	f := act.Filter
	f.States = nil
	behind := Filter{Group: f.Group, Class: string(consumer.ClassBehind)}
	p := &plan{targets: map[string]bool{}}
	var all []stub
	var no refusals
	named, others := map[string]*Letter{}, map[string]*Letter{} // others have the name, and not what else is asked for
	picked := 0
	only := make(map[Position]bool, len(act.Only))
	for _, at := range act.Only {
		only[at] = true
	}
	keys := map[uint64]string{}  // of the picked letters, by series
	ids := map[Position]string{} // of those too, if there are copies to put among them
	err := t.scan(ctx, r, parts, func(l *Letter, rec *kgo.Record) error {
		selected := f.selects(l)
		if selected {
			note(named, f.IDs, l)
		} else {
			note(others, f.IDs, l)
		}
		selected = selected && act.saw(l.Position)
		if l.State != Open {
			return nil
		}
		follows := behind.selects(l)
		if !f.hasKey(l) {
			if follows {
				p.behind++
			}
			return nil // no letter of another key is in the way
		}
		if len(all) == maxOpen {
			return tooMany(t.name)
		}
		// Whoever discards a key's first event has not agreed to apply those that came while they were deciding.
		s := stub{Position: l.Position, series: series(l), origin: l.OriginOffset, produced: produced(rec), partition: l.OriginPartition, size: size(rec), behind: follows,
			late: act.Do == Replayed && !act.saw(l.Position), facts: l.Facts, check: act.checkCopy(l, rec)}
		switch {
		case only[l.Position], act.Only == nil && selected && picked < act.most():
			act.refuse(&no, l, s.check)
			picked++
			s.picked, keys[s.series] = true, string(l.Key)
			if len(act.Parked.Copies) > 0 {
				ids[l.Position] = l.EventID
			}
			if to := act.target(l); to != "" {
				p.targets[to] = l.Group != ""
			}
		case selected:
			p.beyond++
		}
		all = append(all, s)
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, id := range f.IDs {
		if why := t.leftAlone(ctx, r, parts, id, named[id], others[id]); why != nil {
			p.absent = append(p.absent, why)
		}
	}
	if err := no.err(); err != nil {
		return nil, err
	}
	if act.ordered() {
		if err := t.inOrder(ctx, r, all, act.WithEarlier && act.Only == nil); err != nil {
			return nil, err
		}
		if err := refuseUnpublishable(all); err != nil {
			return nil, err
		}
	}
	copies := act.Parked.stubs(ids)
	if act.Follow && !act.DryRun {
		p.freed = freed(append(all, copies...))
	}
	for i := range all {
		if _, follows := p.freed[all[i].series]; all[i].behind && !all[i].picked && !follows {
			p.behind++
			if key, ok := keys[all[i].series]; ok && all[i].series != 0 {
				p.blocked = append(p.blocked, key)
				delete(keys, all[i].series)
			}
		}
	}
	p.stubs = keepOrder(slices.DeleteFunc(all, func(s stub) bool { return !s.picked }))
	t.rememberSelection(r, p.stubs)
	if len(act.Parked.Copies) > 0 {
		p.stubs, p.targets[f.Group+replaySuffix] = act.Parked.arrange(append(p.stubs, copies...), ids), true
	}
	return p, nil
}

// refuseUnpublishable runs after inOrder, which can select further records.
func refuseUnpublishable(all []stub) error {
	var no refusals
	for _, s := range all {
		if s.picked && s.check != nil && s.check.reason != "" {
			no.add(name(&Letter{Position: s.Position}), s.check.reason, s.check.fix())
		}
	}
	return no.err()
}

// size is about what a record has in a batch.
func size(r *kgo.Record) int32 {
	n := len(r.Key) + len(r.Value) + 50
	for _, h := range r.Headers {
		n += len(h.Key) + len(h.Value) + 10
	}
	return int32(n)
}

// note remembers a letter under the words that named it; one that is open hides one that is not.
func note(seen map[string]*Letter, ids []string, l *Letter) {
	for _, id := range ids {
		if names(id, l) && (seen[id] == nil || l.State == Open) {
			seen[id] = l
		}
	}
}

func tooMany(topic string) error {
	return diagnosis.Conflict.New("dead-letter topic "+topic,
		fmt.Sprintf("has more than %d open records", maxOpen)).Say("process one key at a time with --key")
}

// leftAlone says why a letter that was named is not acted on; nil if it is. other has the name too, and is not what else is
// asked for.
func (t *Topic) leftAlone(ctx context.Context, r *reader, parts map[int32]extent, id string, l, other *Letter) error {
	switch {
	case l == nil && other == nil:
		return notThere(t.name, id)
	case l == nil:
		return diagnosis.Conflict.New(name(other), "skipped because it does not match the filter flags").
			Say("remove or correct the filter flags")
	case l.State != Open:
		return t.alreadyClosed(ctx, r, parts, l)
	}
	return nil
}

func (t *Topic) alreadyClosed(ctx context.Context, r *reader, parts map[int32]extent, l *Letter) error {
	e := diagnosis.Conflict.New(name(l), "skipped, already "+string(l.State))
	if r.audited(ctx, l, parts) == nil && l.By != "" {
		e.Reason = fmt.Sprintf("skipped, already %s at %s by %s", l.State, l.At.Format("2006-01-02 15:04:05Z"), l.By)
	}
	return e
}

// inOrder sees to it that no letter is picked while an earlier one of its series is not.
func (t *Topic) inOrder(ctx context.Context, r *reader, all []stub, withEarlier bool) error {
	bySeries := map[uint64][]int{}
	for i := range all {
		if all[i].series != 0 {
			bySeries[all[i].series] = append(bySeries[all[i].series], i)
		}
	}
	type gap struct{ skipped, first Position }
	var gaps []gap
	for _, members := range bySeries {
		slices.SortFunc(members, func(a, b int) int { return compare(all[a], all[b]) })
		last := -1
		for n, i := range members {
			if all[i].picked {
				last = n
			}
		}
		var skipped *Position
		for n := 0; n <= last; n++ {
			s := &all[members[n]]
			switch {
			case !s.picked && withEarlier:
				s.picked = true
			case !s.picked && skipped == nil:
				skipped = &s.Position
			case s.picked && skipped != nil:
				gaps = append(gaps, gap{*skipped, s.Position})
				n = last
			}
		}
	}
	var no refusals
	slices.SortFunc(gaps, func(a, b gap) int {
		return a.first.compare(b.first)
	})
	for n, g := range gaps {
		earlier, later := Letter{Position: g.skipped}, Letter{Position: g.first}
		if n < mostRefusals {
			found, err := r.fetchAll(ctx, []Position{g.skipped, g.first})
			if err != nil {
				return err
			}
			earlier, later = read(found[0]), read(found[1])
		}
		no.add(name(&later), "would be replayed before an earlier event with the same key: "+name(&earlier)+" is also open",
			diagnosis.Say("replay that one as well (--with-earlier includes all earlier records)\nor discard it"))
	}
	return no.err()
}

// keepOrder sorts letters as they stand in the topic, and those of one series as their events came: they share the
// places that they have together.
func keepOrder(picked []stub) []stub {
	slices.SortFunc(picked, func(a, b stub) int {
		return a.compare(b.Position)
	})
	places := map[uint64][]int{}
	for i := range picked {
		if picked[i].series != 0 {
			places[picked[i].series] = append(places[picked[i].series], i)
		}
	}
	ordered := slices.Clone(picked)
	for _, at := range places {
		members := make([]stub, len(at))
		for n, i := range at {
			members[n] = picked[i]
		}
		slices.SortFunc(members, compare)
		for n, i := range at {
			ordered[i] = members[n]
		}
	}
	return ordered
}

// fetchAll reads the records at positions, in their order.
func (r *reader) fetchAll(ctx context.Context, at []Position) ([]*kgo.Record, error) {
	spans := map[int32]extent{}
	places := make(map[Position]int, len(at))
	for i, p := range at {
		places[p] = i
		e, ok := spans[p.Partition]
		if !ok {
			e = extent{From: p.Offset, To: p.Offset + 1}
		}
		spans[p.Partition] = extent{From: min(e.From, p.Offset), To: max(e.To, p.Offset+1)}
	}
	found := make([]*kgo.Record, len(at))
	for _, partition := range slices.Sorted(maps.Keys(spans)) {
		err := r.Read(ctx, partition, spans[partition], func(rec *kgo.Record) error {
			if i, ok := places[Position{rec.Partition, rec.Offset}]; ok {
				found[i] = alone(rec)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	for i, rec := range found {
		if rec == nil {
			return nil, notThere(r.Topic, at[i].String())
		}
	}
	return found, nil
}

// alone copies a record out of the buffer that it came in.
func alone(r *kgo.Record) *kgo.Record {
	c := *r
	c.Key, c.Value = slices.Clone(r.Key), slices.Clone(r.Value)
	c.Headers = make([]kgo.RecordHeader, len(r.Headers))
	for i, h := range r.Headers {
		c.Headers[i] = kgo.RecordHeader{Key: h.Key, Value: slices.Clone(h.Value)}
	}
	return &c
}
