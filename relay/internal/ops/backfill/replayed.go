package backfill

import (
	"cmp"
	"context"
	"slices"
)

// keyed is a row among those of its key. Only a replayed one has its record.
type keyed struct {
	Key     uint64
	Rank    [2]int64
	InKafka bool // Its original record still is.
	Entry   entry
}

// keyOrder goes through a key from its last row to its first, but takes those that are in Kafka before all others.
func keyOrder(a, b *keyed) int {
	switch {
	case a.Key != b.Key:
		return cmp.Compare(a.Key, b.Key)
	case a.InKafka != b.InKafka:
		return first(a.InKafka)
	case a.Rank != b.Rank || a.Entry.Replayed == b.Entry.Replayed:
		return slices.Compare(b.Rank[:], a.Rank[:])
	}
	return first(b.Entry.Replayed) // An archive still has the row's first receipt.
}

func first(isFirst bool) int {
	if isFirst {
		return -1
	}
	return 1
}

// placeReplayed puts each replayed row just before its key's next one. Its receipt is that of the copy, but its original came
// before both. The resulting offset is above that of the key's previous row, so a consumer that parks them keeps their order.
func (h *history) placeReplayed(ctx context.Context) error {
	var next *keyed
	return h.byKey.Drain(ctx, func(k *keyed) error {
		if next != nil && next.Key != k.Key {
			next = nil
		}
		later := next != nil && slices.Compare(next.Rank[:], k.Rank[:]) > 0
		if !k.Entry.Replayed {
			if next == nil || later {
				next = k
			}
			return nil
		}
		receipt, inferred := k.Entry, k.Entry
		if later && (next.Entry.Window != receipt.Window || next.Entry.Offset <= receipt.Offset) {
			inferred.Window, inferred.Offset = next.Entry.Window, next.Entry.Offset-1
		}
		// Otherwise its original follows a row that is in Kafka, or has just been placed.
		if w := h.windows[inferred.Window]; next == nil || later {
			next = &keyed{Key: k.Key, Rank: k.Rank, Entry: entry{Window: inferred.Window, Offset: inferred.Offset}}
			if w.HasGap() && inferred.Offset >= w.Position {
				inferred.Inferred, receipt.Record = true, nil
				w.replayed++
				if err := h.inGaps.Add(&inferred); err != nil {
					return err
				}
			}
		}
		if !h.windows[receipt.Window].inGap(receipt.Offset) {
			return nil
		}
		return h.inGaps.Add(&receipt)
	})
}
