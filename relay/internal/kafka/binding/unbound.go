package binding

import (
	"context"
	"slices"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
)

// Unbound reports whether no relay has had a name. An administrator may have created its control topic in advance.
// The result is false if an ACL hides the answer, and for a relay without lanes, which must start without the topic, after any error.
func Unbound(ctx context.Context, topic *control.Topic, lanes bool) (bool, error) {
	unbound, err := lacksBinding(ctx, topic, lanes)
	if err != nil && (!lanes || conn.IsForbidden(err)) {
		return false, nil
	}
	return unbound && err == nil, err
}

func lacksBinding(ctx context.Context, topic *control.Topic, lanes bool) (bool, error) {
	partitions, err := topic.Lookup(ctx)
	if len(partitions) == 0 {
		return true, err
	}
	if lanes { // The offsets are quicker to read than the record, but they expire.
		offsets, err := topic.FetchOffsets(ctx, control.AllLanes(int32(len(partitions))), false)
		if err != nil || slices.ContainsFunc(offsets, func(o control.Offset) bool { return o.Metadata.Table != "" }) {
			return false, err
		}
	}
	record, err := (&Guard{topic: topic}).loadRecord(ctx)
	return record.Table == "", err
}
