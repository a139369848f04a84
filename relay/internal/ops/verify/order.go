package verify

import (
	"fmt"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event/schedule"
)

// maxShortRows bounds the memory for one key. A row is not counted if it is overtaken from further behind.
const maxShortRows = 1 << 20

// shortRows are a key's rows with a short delay that no later row has preceded so far.
type shortRows struct {
	last    *entry
	offsets []int64 // They ascend.
}

// inOneOrder reports whether the offsets of two rows show which was published first.
func (m *matcher) inOneOrder(earlier, e *entry) bool {
	return !m.unordered && earlier != nil && e.RowKey != 0 && earlier.RowKey == e.RowKey && earlier.At.Partition == e.At.Partition
}

// checkOrder takes a key's rows in table order. No row may precede an older ordinary one. An older row with a short delay may have
// been waiting for its time, so it is only counted.
func (m *matcher) checkOrder(k *keyHistory, e *entry) {
	if e.Replay || e.Kind == schedule.Scheduled {
		return
	}
	if m.inOneOrder(k.previous, e) && e.At.Offset < k.previous.At.Offset && (!m.byTime || e.Time != k.previous.Time) {
		m.report(&m.OutOfOrder, &m.Totals.OutOfOrder, e, fmt.Sprintf("published before the older event %s at %s", k.previous.ID, k.previous.At), e)
	}
	if !m.inOneOrder(k.short.last, e) {
		k.short = shortRows{}
	}
	earlier, _ := slices.BinarySearch(k.short.offsets, e.At.Offset)
	m.overtaken += int64(len(k.short.offsets) - earlier)
	if k.short.offsets = k.short.offsets[max(0, earlier-maxShortRows):earlier]; e.Kind == schedule.Short {
		k.short = shortRows{e, append(k.short.offsets, e.At.Offset)}
	} else {
		k.previous = e
	}
}

func (m *matcher) noteOvertaken() {
	if m.overtaken > 0 {
		m.Notes = append(m.Notes, diagnosis.Say(fmt.Sprintf("events with a short delay that were published after a later event of their key: %d; "+
			"that is expected if services schedule events; if they never do, set outbox.schedule_margin: never, and verify again to see where", m.overtaken)))
	}
}
