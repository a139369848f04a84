package deadletters

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/kafka/copytopic"
)

// Facts are what a record's headers say about the consumer that wrote it.
type Facts struct {
	OtherClient bool // A consumer other than Postrider's wrote it, so its key is not known to be blocked.
	TooOld      bool // That client found the event older than its inbox's horizon.
	NoAttempts  bool // It has no attempt count.
	Skipped     bool // Postrider's consumer wrote it under the policy Skip.
}

// NonBlocking reports whether the consumer went on with the key's later events.
func (l Facts) NonBlocking() bool { return l.OtherClient || l.Skipped }

// IsSkipped reports whether Postrider's consumer wrote a copy, or the dead letter of a replay, under the policy Skip.
func IsSkipped(r *kgo.Record) bool {
	return slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == copytopic.HeaderSkipped })
}

// IsTooOld reports whether a dead letter's reason names the inbox's horizon.
func IsTooOld(reason string) bool { return strings.Contains(reason, "older than the inbox's horizon") }

// goHeaders is what every release of the Go consumer writes, in this order. The documented format has always listed
// the event id after the reason, so a client that follows it does not match.
var goHeaders = []string{consumer.HeaderGroup, consumer.HeaderTopic, consumer.HeaderPartition, consumer.HeaderOffset,
	consumer.HeaderEventID, consumer.HeaderClass, consumer.HeaderReason, consumer.HeaderAttempts,
	consumer.HeaderFirst, consumer.HeaderLast}

// FromGoConsumer reports whether Postrider's consumer wrote a record of a dead-letter or retry topic. The group's
// offset metadata cannot tell: early releases wrote none, it expires, and a group can change its client.
func FromGoConsumer(r *kgo.Record) bool {
	var names []string
	for _, h := range r.Headers {
		if h.Key == consumer.HeaderClass && consumer.Class(h.Value) == consumer.ClassBehind {
			return true
		}
		if slices.Contains(goHeaders, h.Key) {
			names = append(names, h.Key)
		}
	}
	return slices.Equal(names, goHeaders)
}

// Selection counts the records of a replay or discard that have each fact.
type Selection struct{ OtherClient, Skipped, TooOld int }

// Add counts a record.
func (s *Selection) Add(l Facts) {
	if l.OtherClient {
		s.OtherClient++
	}
	if l.Skipped {
		s.Skipped++
	}
	if l.TooOld {
		s.TooOld++
	}
}

// OrderWarning applies to the replay of another client's record.
const OrderWarning = "newer events of the same key may already have been applied, because the consumer that gave the event up " +
	"did not hold them back; a replayed event arrives after them"

// SkipWarning applies to the replay of a record that was written under Skip.
const SkipWarning = "newer events of the same key may already have been applied, because the event failed under the " +
	"policy Skip; a replayed event arrives after them"

// ReplayWarnings returns what an operator should know before replaying the records.
func (s Selection) ReplayWarnings() (warnings []string) {
	if s.OtherClient > 0 {
		warnings = append(warnings, OrderWarning)
	}
	if s.Skipped > 0 {
		warnings = append(warnings, SkipWarning)
	}
	if s.TooOld > 0 {
		warnings = append(warnings, fmt.Sprintf("events from before the inbox's horizon (%d) may have been applied, so the consumer "+
			"rejects them again; check its data, correct it if needed, and discard their records", s.TooOld))
	}
	return warnings
}
