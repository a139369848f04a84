// Package waits finds what consumer groups are waiting for. Postrider's consumer reports that in its offsets' metadata.
// For any other client, the evidence is the age of the first unread record.
package waits

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/position/offsetmeta"
)

// These kinds hold up a whole partition. Those that a consumer reports for one event hold up only its key.
const (
	Paused     = "paused"
	Stalled    = "stalled"
	NoMembers  = "no-members"
	OffsetLost = "offset-lost"
)

// StoppedRemedy is for a group that is not running.
const StoppedRemedy = "start the consumer, or if it is no longer used, delete the group and leave it out of consumers.groups"

// Causes explains each kind. A newer consumer may report others.
var Causes = map[string]string{
	Paused:                            "the service has paused its consumer",
	Stalled:                           "the group has not committed past it, and its client reports no reason",
	NoMembers:                         "the offset is stuck, and the group has no members",
	OffsetLost:                        "Kafka has deleted the records at the group's offset",
	offsetmeta.Running:                "the handler or its transaction is still running",
	offsetmeta.RetryAfter:             "the handler asks for a later try (RetryAfter)",
	offsetmeta.NoHandler:              "there is no handler for this type",
	offsetmeta.Database:               "the consumer's database fails or is locked",
	offsetmeta.Timeout:                "a statement times out or is interrupted",
	offsetmeta.Pool:                   "the connection pool is full",
	offsetmeta.Forward:                "the retry or dead-letter topic does not accept its copy",
	string(consumer.ClassRetriable):   "the handler returns an error",
	string(consumer.ClassPermanent):   "the handler returns a permanent error",
	string(consumer.ClassPanic):       "the handler panics",
	string(consumer.ClassUndecodable): "the payload cannot be decoded",
	string(consumer.ClassNoID):        "the record has no usable event id",
}

// Wait is an event or a partition at which a group stands still. Its JSON form is public, and leaves out what is unknown.
type Wait struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Origin    string `json:"origin,omitempty"` // It is set if Topic is a retry or replay topic.
	Kind      string `json:"kind"`
	Verdict

	EventID   string `json:"event_id,omitempty"`
	EventType string `json:"event_type,omitempty"`
	Key       string `json:"message_key,omitempty"` // It is spelled as by inbox.KeyText.

	Since    time.Time `json:"since,omitzero"`
	Attempts int       `json:"attempts,omitempty"`
	SQLState string    `json:"sqlstate,omitempty"`
	Class    string    `json:"error_class,omitempty"`
	Place    string    `json:"error_place,omitempty"` // It is FILE:LINE.
	NextTry  time.Time `json:"next_try,omitzero"`
	Behind   int       `json:"behind,omitempty"`    // These later events of its key wait too.
	MoreKeys int       `json:"more_keys,omitempty"` // These keys of the partition wait too, and are not listed.

	Expires time.Time `json:"expires_at,omitzero"`
	// Expiring means that a record of Postrider's consumer has used half of its retention, or is gone.
	Expiring bool `json:"expiring,omitempty"`
	Gone     bool `json:"record_gone,omitempty"`

	Partitions []int32 `json:"partitions,omitempty"` // Condense sets it.

	OriginOffset int64 `json:"-"` // It is known only if the record was read.
	Skipped      bool  `json:"-"` // It is a copy that was written under Skip, so its key has gone on.

	ours     bool          // The group uses Postrider's consumer.
	written  time.Time     // It is zero if no record was read.
	ordinary bool          // It is lag that is not worth listing, unless it is a problem.
	overdue  bool          // The consumer says that it has outlasted SlowHandler.
	age      time.Duration // The record has been unread for this long.
	watched  *Declared     // It is set for a declared group on a topic of this outbox.
}

// List holds waits, the problems first and otherwise the oldest first. Its JSON form is public.
type List struct {
	Waits   []Wait `json:"waits"`
	Partial bool   `json:"partial"` // A limit was reached, or something could not be read.

	Declared []*Declared `json:"declared,omitempty"`
	Replays  []Replays   `json:"replays,omitempty"` // Find leaves it to the caller.
	Cut      bool        `json:"-"`                 // The caller has left out waits that Find returned.
}

// WholePartition reports whether all later records of the partition wait too.
func (w Wait) WholePartition() bool {
	return w.Kind == Paused || w.Kind == Stalled || w.Kind == NoMembers || w.Kind == OffsetLost
}

// intended reports whether the consumer has chosen to wait.
func (w Wait) intended() bool { return w.Kind == Paused || w.Kind == offsetmeta.RetryAfter }

// Idle reports whether this is a paused partition in which no event is known to wait.
func (w Wait) Idle() bool { return w.Kind == Paused && w.written.IsZero() }

// IsStopped reports whether the wait is a problem because the group's consumer is not running.
func (w Wait) IsStopped() bool { return w.Problem && w.Kind == NoMembers }

// Due reports whether the time of the next try has come.
func (w Wait) Due() bool { return !w.NextTry.IsZero() && time.Until(w.NextTry) < time.Second }

// Known reports whether this release can explain the kind.
func (w Wait) Known() bool { return Causes[w.Kind] != "" }

// Source names the error's class and place, as far as they are known.
func (w Wait) Source() string {
	if w.Class != "" && w.Place != "" {
		return w.Class + " at " + w.Place
	}
	return w.Class + w.Place
}

// Reason says why the group waits, and what comes next.
func (w Wait) Reason() string {
	text := cmp.Or(Causes[w.Kind], w.Kind)
	if w.SQLState != "" {
		text += " (SQLSTATE " + w.SQLState + ")"
	}
	if source := w.Source(); source != "" {
		text += "; error: " + source
	}
	if w.Attempts > 0 {
		text += fmt.Sprint("; attempts: ", w.Attempts)
	}
	if !w.NextTry.IsZero() {
		text += "; next try: " + stamp(w.NextTry)
	}
	if w.Problem && w.Delay > 0 {
		text += "; delay: " + w.Delay.Round(time.Second).String()
	}
	if w.Gone {
		text += "; Kafka has deleted the record, so a restart loses the event"
	} else if w.Expiring && !w.Expires.IsZero() {
		text += "; the record can expire at " + stamp(w.Expires)
	}
	return text
}

func (w Wait) String() string {
	text := fmt.Sprintf("%s[%d]@%d", w.Topic, w.Partition, w.Offset)
	if w.EventID != "" {
		text = fmt.Sprintf("event %q at %s", w.EventID, text)
	}
	if !w.Since.IsZero() {
		text += " since " + stamp(w.Since)
	}
	if text += ": " + w.Reason(); w.MoreKeys > 0 {
		text += fmt.Sprint("; unlisted keys that wait too: ", w.MoreKeys)
	}
	return text
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

func (w Wait) rank() int {
	return slices.Index([]bool{w.Expiring, w.Problem, w.Kind != NoMembers && !w.Idle(), w.Idle(), true}, true)
}

func compare(a, b Wait) int {
	return cmp.Or(a.rank()-b.rank(), a.Since.Compare(b.Since), a.written.Compare(b.written), cmp.Compare(a.Group, b.Group),
		cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
}

// Stopped returns the names of the groups for which events have waited too long, and which have no members.
func (l List) Stopped() (groups []string) {
	for _, w := range l.Waits {
		if w.IsStopped() {
			groups = append(groups, w.Group)
		}
	}
	return union(groups, nil)
}

// Condense keeps only the first of a topic's partitions that stand still for a reason that the whole consumer shares.
func Condense(all []Wait) []Wait {
	kept, first := []Wait{}, map[[3]string]int{}
	for _, w := range all {
		if !w.WholePartition() || w.Kind == Stalled {
			kept = append(kept, w)
			continue
		}
		shared := [3]string{w.Group, w.Topic, w.Kind}
		if _, seen := first[shared]; !seen {
			first[shared], kept = len(kept), append(kept, w)
		}
		k := &kept[first[shared]]
		k.Partitions = append(k.Partitions, w.Partition)
		slices.Sort(k.Partitions)
	}
	return kept
}

// UnlistedKeys counts the waiting keys that their consumers have not named.
func (l List) UnlistedKeys() (n int) {
	for _, w := range l.Waits {
		n += w.MoreKeys
	}
	return n
}

// UnappliedReplays counts the replayed events that are not known to be applied.
func (l List) UnappliedReplays() (n int) {
	for _, r := range l.Replays {
		n += r.Unapplied + r.Unconfirmed
	}
	return n
}

// OfKey leaves out the waits that are known to be at another key. An empty key selects all.
func OfKey(all []Wait, key string) []Wait {
	return slices.DeleteFunc(slices.Clone(all), func(w Wait) bool {
		return key != "" && w.Key != "" && w.Key != key && w.Key != inbox.KeyText([]byte(key))
	})
}
