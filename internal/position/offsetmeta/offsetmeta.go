// Package offsetmeta defines what a consumer tells operators' tools in the metadata of its committed offsets.
//
// An offset names the group's dead-letter topic. Released tools take all that follows that prefix for the name, so it can
// never be extended. A report under another prefix replaces it if the offset has a mark, or its partition stands still.
package offsetmeta

import (
	"encoding/hex"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/position"
)

const (
	signature    = "postrider"
	topicPrefix  = signature + " dead-letter-topic="
	reportPrefix = signature + " waiting="

	// maxBytes is the limit of Azure Event Hubs. Kafka's default for offset.metadata.max.bytes is four times as much.
	maxBytes = 1024
)

// A consumer repeats an unchanged report every Refresh. After Lifetime, readers take it for that of a dead consumer.
const (
	Refresh  = 15 * time.Second
	Lifetime = time.Minute
)

// Report says what the partitions of one topic are waiting for. Anyone who may describe the group can read it, so it
// holds no key, payload or error text.
type Report struct {
	// Position repeats the offset, if the member has saved it in its database. Kafka's tools clear or outdate it.
	Position *int64 `json:"position,omitempty"`
	Assigned int64  `json:"assigned,omitempty"` // When the member got the partition, in Unix milliseconds.
	TopicID  string `json:"topic_id,omitempty"` // It is in hex, and stands beside Position.

	// RenamedTo is set by postrider inbox rename. It outlasts a restore of the group's database.
	RenamedTo string `json:"renamed_to,omitempty"`

	At              time.Time   `json:"at,omitzero"`
	DeadLetterTopic string      `json:"dead_letter_topic,omitempty"`
	Partitions      []Partition `json:"partitions,omitempty"`
}

// Marked returns the report for an offset that has been saved. The id is zero if Kafka has none.
func (r Report) Marked(offset, assigned int64, topicID [16]byte) Report {
	if r.Position, r.Assigned = &offset, assigned; topicID != [16]byte{} {
		r.TopicID = hex.EncodeToString(topicID[:])
	}
	return r
}

// MarkOf reads the metadata of an offset of the topic that now has this id.
func MarkOf(metadata string, offset int64, topicID [16]byte) position.Mark {
	switch r, _ := Decode(metadata); {
	case r.Position == nil || *r.Position != offset:
		return position.Unmarked
	case r.TopicID != "" && topicID != [16]byte{} && r.TopicID != hex.EncodeToString(topicID[:]):
		return position.Stale
	}
	return position.Saved
}

// Partition is one whose offset stands still. If it is not paused and has no keys, it is working through a backlog.
type Partition struct {
	Number int32   `json:"partition"`
	Keys   int     `json:"keys,omitempty"`   // The number of keys that wait.
	Events []Event `json:"events,omitempty"` // The first events of the oldest of them, in offset order.

	PausedAt time.Time `json:"paused_at,omitzero"`
	// AwaitsOriginal tells the group's other members that a replay waits for them, so they must not wait for it.
	AwaitsOriginal bool `json:"awaits_original,omitempty"`
}

// Event is one that its key is waiting for.
type Event struct {
	Offset int64     `json:"offset"`
	Since  time.Time `json:"since"`
	Behind int       `json:"behind,omitempty"` // The later events of its key that have been read.
	// Overdue means that the wait has outlasted the consumer's Options.SlowHandler.
	Overdue bool `json:"overdue,omitempty"`
	Failure
}

// Failure describes an event's last try. During its first, only Kind and Origin are set.
type Failure struct {
	Kind     string    `json:"kind"` // One of the kinds below, or a consumer.Class.
	SQLState string    `json:"sqlstate,omitempty"`
	Attempts int       `json:"attempts,omitempty"` // It includes those that do not count against Retry.Attempts.
	Next     time.Time `json:"next,omitzero"`
	ID       string    `json:"id,omitempty"`
	Type     string    `json:"type,omitempty"`
	Origin   string    `json:"origin,omitempty"` // Only a record in a retry or replay topic has it.

	// These name the error's type, and the file and line that raised it. They are set through CodeName.
	Class string `json:"class,omitempty"`
	Place string `json:"place,omitempty"`

	First time.Time `json:"-"` // When a copy's original first failed. It becomes Event.Since.
}

var codeName = regexp.MustCompile(`^[\pL\pN_.*$:-]{1,80}$`)

// CodeName returns the name of a type or a place, or "" if it is too long or could be other text.
func CodeName(name string) string {
	if !codeName.MatchString(name) {
		return ""
	}
	return name
}

// These are the kinds of waits that are no consumer.Class.
const (
	Running    = "running"
	RetryAfter = "retry-after"
	NoHandler  = "no-handler"
	Database   = "database"
	Timeout    = "timeout"
	Pool       = "pool"
	Forward    = "forward"
)

// Stamp shortens a time for a report.
func Stamp(t time.Time) time.Time { return t.UTC().Round(time.Second) }

// Plain returns the metadata of an offset without a report. The topic is empty if the group has none.
func Plain(deadLetterTopic string) string {
	if deadLetterTopic == "" {
		return signature
	}
	return topicPrefix + deadLetterTopic
}

// Encode returns the metadata for a report. It shortens the longest list of events until the rest fits.
func (r Report) Encode() string {
	r.Partitions = slices.Clone(r.Partitions)
	for {
		text, _ := json.Marshal(r) // Only a year beyond 9999 can fail, and readers ignore an empty report.
		if len(reportPrefix)+len(text) <= maxBytes {
			return reportPrefix + string(text)
		}
		longest, size := &Partition{}, 0
		for i, p := range r.Partitions {
			if events, _ := json.Marshal(p.Events); len(events) > size {
				longest, size = &r.Partitions[i], len(events)
			}
		}
		if len(longest.Events) == 0 {
			return reportPrefix + string(text)
		}
		longest.Events = shorten(slices.Clone(longest.Events))
	}
}

// shorten removes what readers need least, newest first: an event that waits as an older one does, then the names that they
// can also find in the record, then an error's class and place, and only then a reason. So harmless waits do not crowd out
// a failure.
func shorten(events []Event) []Event {
	for i, e := range slices.Backward(events) {
		if slices.ContainsFunc(events[:i], func(o Event) bool { return o.Kind == e.Kind && o.Origin == e.Origin && (o.Overdue || !e.Overdue) }) {
			return slices.Delete(events, i, i+1)
		}
	}
	for i, e := range slices.Backward(events) {
		if e.ID != "" || e.Type != "" {
			events[i].ID, events[i].Type = "", ""
			return events
		}
	}
	for i, e := range slices.Backward(events) {
		if e.Class != "" || e.Place != "" {
			events[i].Class, events[i].Place = "", ""
			return events
		}
	}
	return events[:len(events)-1]
}

// Decode reads either form of metadata, and returns false for that of another client.
func Decode(metadata string) (r Report, ok bool) {
	metadata = strings.TrimSuffix(metadata, "\x00") // Python's client appends it.
	if topic, found := strings.CutPrefix(metadata, topicPrefix); found {
		return Report{DeadLetterTopic: topic}, true
	}
	if text, found := strings.CutPrefix(metadata, reportPrefix); found && json.Unmarshal([]byte(text), &r) == nil {
		return r, true
	}
	return Report{}, metadata == signature
}
