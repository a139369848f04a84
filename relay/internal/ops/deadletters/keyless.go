package deadletters

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
)

// UndoneReplays returns those of a group's parked events whose letters were replayed, although no replay is left for the
// group to read. It is for events without a key, which have no order, and which no release can name.
func (t *Topic) UndoneReplays(ctx context.Context, group string, parked []string) (Parked, error) {
	wanted := map[string]bool{}
	for _, id := range parked {
		wanted[id] = true
	}
	// A replay that fails becomes an open letter before it counts as read, so in this order none slips through.
	if err := t.unreadReplays(ctx, group, func(id string) { delete(wanted, id) }); err != nil {
		return Parked{}, err
	}
	var all map[string]*history
	r, parts, err := t.committed(ctx)
	if err == nil {
		all, err = r.histories(ctx, parts, func(l *Letter) bool { return l.Group == group && wanted[l.EventID] })
	}
	if err != nil {
		return Parked{}, t.explain(err)
	}
	undone := Parked{Order: []string{}, Copies: map[string]*Copy{}}
	for _, id := range parked {
		if h := all[id]; h != nil && h.open == 0 && h.decision().state == Replayed {
			undone.Order, undone.Copies[id] = append(undone.Order, id), &Copy{h.last, Replayed, group, t.name, h.stub}
		}
	}
	return undone, nil
}

func (t *Topic) unreadReplays(ctx context.Context, group string, each func(eventID string)) error {
	r, parts, readTo, err := t.replays(ctx, group)
	for partition, e := range parts {
		if err == nil {
			err = r.Read(ctx, partition, extent{From: readTo[partition], To: e.To}, func(rec *kgo.Record) error {
				each(read(rec).EventID)
				return nil
			})
		}
	}
	return explainReplays(group, err)
}

// Resend replays copies, and leaves all open letters alone.
func (t *Topic) Resend(ctx context.Context, group string, copies Parked, by string) error {
	_, err := t.Run(ctx, Act{Do: Replayed, By: by, Filter: Filter{Group: group}, Only: []Position{}, Parked: copies})
	return err
}
