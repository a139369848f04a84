package waits

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/postrider/postrider/internal/position/offsetmeta"
	"github.com/postrider/postrider/relay/internal/kafka/topicread"
)

// DeletedRemedy is the next step for a group with Deleted offsets.
const DeletedRemedy = "see docs/runbook.md#when-kafka-deletes-unread-records"

// Deleted counts the offsets that Kafka has deleted before a declared group committed them. Kafka can no longer tell
// whether they were events. Its JSON form is public.
type Deleted struct {
	Offsets map[string]int64 `json:"offsets"` // The key is a topic.
	// Warning means that the group has no members. A running client that has read past markers and aborted records
	// often commits nothing until its next event.
	Warning bool `json:"warning"`
}

func (d *Deleted) String() string {
	var topics []string
	for _, topic := range slices.Sorted(maps.Keys(d.Offsets)) {
		topics = append(topics, fmt.Sprintf("%d in topic %s", d.Offsets[topic], topic))
	}
	return "Kafka has deleted offsets that the group had not committed (" + strings.Join(topics, ", ") +
		"); it may have lost events, or they held only transaction markers and aborted records"
}

// findDeleted leaves out Postrider's consumer, whose lost offset is a wait. It allows for one offset, because most
// clients stop before the marker of their last transaction.
func (d *Declared) findDeleted(committed map[int32]kadm.OffsetResponse, extents map[int32]topicread.Extent, m membership) {
	for partition, o := range committed {
		gone := extents[partition].From - o.At
		if _, ours := offsetmeta.Decode(o.Metadata); ours || o.Err != nil || o.At < 0 || gone <= 1 {
			continue
		}
		if d.Deleted == nil {
			d.Deleted = &Deleted{Offsets: map[string]int64{}, Warning: m.none}
		}
		d.Deleted.Offsets[o.Topic] += gone
	}
}

// DeletedWarning explains the first declared group whose deleted offsets are a warning, or returns "".
func (l List) DeletedWarning() string {
	for _, d := range l.Declared {
		if d.Deleted != nil && d.Deleted.Warning {
			return fmt.Sprintf("group %q: %s", d.Group, d.Deleted)
		}
	}
	return ""
}
