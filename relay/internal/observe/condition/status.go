package condition

import "time"

// States of a relay that follows the database's change log.
const (
	SourceTailing  = "tailing"
	SourceFallback = "fallback" // polling because the log is unavailable
	SourceSnapshot = "snapshot" // publishing the rows that existed at the first start
	SourceLost     = "lost"     // the log no longer holds the stored position
	SourceStandby  = "standby"
)

// Source is the state of the log stream. It is empty for a relay that only polls.
type Source struct{ State, Trouble string }

// Refine combines the state of the polling loop with that of the stream. A standby keeps its stream open, but is still a standby.
func (s Source) Refine(loop string) string {
	if s.State == "" || loop == SourceStandby && (s.State == SourceTailing || s.State == SourceFallback) {
		return loop
	}
	return s.State
}

// Status is one relay in the status document.
type Status struct {
	State           string     `json:"state"`
	StandbyFor      string     `json:"standby_for,omitempty"`
	InFlightEvents  int        `json:"in_flight_events"`
	InFlightBytes   int64      `json:"in_flight_bytes"`
	LateRecords     int        `json:"late_records"`
	BlockedKeys     int        `json:"blocked_keys"`
	LastPoll        *time.Time `json:"last_poll,omitempty"`
	LastAck         *time.Time `json:"last_ack,omitempty"`
	DatabaseTrouble string     `json:"database_trouble,omitempty"`
	KafkaTrouble    string     `json:"kafka_trouble,omitempty"`
	UnmarkedEvents  int        `json:"unmarked_events,omitempty"`
	UnmarkedDetail  string     `json:"unmarked_detail,omitempty"`
	SourceTrouble   string     `json:"source_trouble,omitempty"`
	Stalled         string     `json:"stalled,omitempty"` // what waits, and why
	Outbox          string     `json:"outbox,omitempty"`  // in a process with several
}

// Status returns the condition in its JSON form.
func (c Condition) Status() Status {
	e := c.Engine
	out := Status{State: c.String(), StandbyFor: e.StandbyFor, InFlightEvents: e.InFlight, InFlightBytes: e.FlightBytes,
		LateRecords: e.Late, BlockedKeys: e.BlockedKeys, DatabaseTrouble: e.DatabaseTrouble, KafkaTrouble: e.KafkaTrouble,
		UnmarkedEvents: e.Unmarked, UnmarkedDetail: e.UnmarkedDetail, SourceTrouble: c.Source.Trouble, Stalled: c.Stalled}
	if c.Phase != Failed || c.Source.State == SourceLost { // Any other state of the stream would hide the failure.
		out.State = c.Source.Refine(out.State)
	}
	if !e.LastPoll.IsZero() {
		out.LastPoll = &e.LastPoll
	}
	if !e.LastAck.IsZero() {
		out.LastAck = &e.LastAck
	}
	return out
}
