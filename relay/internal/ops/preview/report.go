package preview

import "github.com/postrider/postrider/internal/base/diagnosis"

// Outcome is what a relay would do with an event.
type Outcome string

// The outcomes.
const (
	Send   Outcome = "send"
	Wait   Outcome = "wait"   // sent later without intervention
	Hold   Outcome = "hold"   // blocked by a dead or rejected event of its key
	Reject Outcome = "reject" // marked as dead
	Skip   Outcome = "skip"   // left out by relay.snapshot: never
)

// Report is the result of a dry run. Its JSON form is public.
type Report struct {
	Complete bool             `json:"complete"` // false if Options.Scan ended the scan
	Totals   Totals           `json:"totals"`
	Topics   []*Topic         `json:"topics"`
	Events   []Event          `json:"events"`
	Rejected []Event          `json:"rejected"`
	Notes    []diagnosis.Text `json:"notes"`
}

// Totals counts the pending events that were scanned, in all and by outcome.
type Totals struct {
	Pending int `json:"pending"`
	Send    int `json:"send"`
	Wait    int `json:"wait"`
	Hold    int `json:"hold"`
	Reject  int `json:"reject"`
	Skip    int `json:"skip"`
}

func (t *Totals) add(o Outcome) {
	t.Pending++
	switch o {
	case Send:
		t.Send++
	case Wait:
		t.Wait++
	case Hold:
		t.Hold++
	case Reject:
		t.Reject++
	case Skip:
		t.Skip++
	}
}

// Topic summarizes the valid records of one topic.
type Topic struct {
	Topic      string `json:"topic"`
	Events     int    `json:"events"`
	Keyless    int    `json:"keyless"`
	Tombstones int    `json:"tombstones"`
	Bytes      int64  `json:"bytes"`
	MaxBytes   int    `json:"max_bytes"`
}

func (t *Topic) add(e *Event) {
	t.Events++
	t.Bytes += int64(e.Bytes)
	t.MaxBytes = max(t.MaxBytes, e.Bytes)
	if e.Key == nil {
		t.Keyless++
	}
	if e.ValueBytes == nil {
		t.Tombstones++
	}
}

// Event describes a record without its value and header values.
type Event struct {
	ID         string   `json:"id"`
	EventID    string   `json:"event_id"`
	EventType  string   `json:"event_type"`
	Topic      string   `json:"topic"`
	Partition  *int32   `json:"partition"` // only if a route sets it
	Key        *string  `json:"key"`
	Headers    []string `json:"headers"`
	ValueBytes *int     `json:"value_bytes"`
	Bytes      int      `json:"bytes"` // as compared with max.message.bytes; 0 if there is no record
	Outcome    Outcome  `json:"outcome"`
	Code       string   `json:"code,omitempty"`
	Reason     string   `json:"reason,omitempty"`
}
