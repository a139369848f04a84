package kafka

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/relay"
)

var (
	errEventTime = errors.New("the event's timestamp is too far from the broker's clock")
	badEventTime = placement{class: relay.ClassPermanent, batch: true,
		hint: "fix the row, or raise the topic's message.timestamp.after.max.ms or message.timestamp.before.max.ms, then run postrider events retry EVENT_ID"}
)

// stamp gives the record its event's timestamp, unless that is zero.
func (x *sending) stamp(at time.Time) {
	if x.stamped = !at.IsZero(); x.stamped {
		x.rec.Timestamp = at
	}
}

// blame makes a refused timestamp the fault of the event that it came from. Waiting would block the partition.
func (x *sending) blame(err error) error {
	if x.stamped && errors.Is(err, kerr.InvalidTimestamp) {
		return errEventTime
	}
	return err
}
