package kafka

import (
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/broker/topicread"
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

// backdated holds the topics that warnIfBackdated has reported in the current minute.
type backdated struct {
	sync.Mutex
	topics map[string]bool
	since  time.Time
}

// warnIfBackdated reports a record that the broker will delete early. It is still sent, because running consumers
// receive it, and with its timestamp, because they may depend on that.
func (s *Sink) warnIfBackdated(t *topicInfo, at time.Time) {
	age := time.Since(at)
	if !topicread.ExpiresEarly(age, t.retention) {
		return
	}
	b := &s.backdated
	b.Lock()
	defer b.Unlock()
	if time.Since(b.since) >= time.Minute {
		b.topics, b.since = map[string]bool{}, time.Now()
	}
	if !b.topics[t.name] {
		b.topics[t.name] = true
		s.opts.Logger.Warn("a record's timestamp is near or past the topic's retention; Kafka may delete it before it is read",
			"topic", t.name, "retention.ms", t.retention.Milliseconds(), "age", age.Round(time.Second).String(),
			"hint", "raise the topic's retention.ms or unset record.timestamp, then run postrider verify --repair")
	}
}
