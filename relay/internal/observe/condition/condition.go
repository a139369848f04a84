// Package condition says how the relay of one outbox is doing. The relay's run loop and its tasks write to a Tracker. The probes,
// Embedded.Ready, the list of outboxes and the overview all read the same Condition from it.
package condition

import (
	"errors"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// Phase is where the run loop is.
type Phase int

// The phases.
const (
	Starting Phase = iota
	Waiting        // A server does not answer, or has withdrawn its access.
	Running        // This includes a standby, and an engine that waits out an outage by itself.
	Failed         // An operator must act. A process with an outboxes list keeps trying.
	Stopped
)

// Server is what a relay can wait for, as messages name it.
type Server string

// The servers.
const (
	Database Server = "the database"
	Kafka    Server = "Kafka"
)

// ErrUnchecked is Condition.Checks until the first result.
var ErrUnchecked = errors.New("the startup checks have not finished")

// Condition is the state of a relay at one moment.
type Condition struct {
	Phase  Phase
	Server Server       // It is the one that the relay waits for or, when Starting, the last that has answered.
	Cause  error        // It is set when Waiting or Failed, and may be set when Starting.
	Since  time.Time    // It is when the latest engine began.
	Engine event.Status // It is zero unless Running.

	HasRun  bool  // An engine has run, so Kafka has answered once.
	Checks  error // It is the latest result of the startup checks, which are not repeated once they have passed.
	Source  Source
	Stalled string // It says what waits, and why.
}

const failedPrefix = "failed: "

// String returns the phase in the words of the status document, which other programs read.
func (c Condition) String() string {
	switch {
	case c.Phase == Waiting:
		return "waiting for " + string(c.Server) + ": " + c.Cause.Error()
	case c.Phase == Failed:
		return failedPrefix + c.Cause.Error()
	case c.Phase == Running && c.Engine.Active:
		return "polling"
	case c.Phase == Running:
		return SourceStandby
	case c.Phase == Stopped:
		return "stopped"
	case c.Cause != nil:
		return c.Cause.Error()
	}
	return "starting"
}

// FailureIn reads another process's status. It returns the state if that means Failed, and otherwise "".
func FailureIn(s Status) string {
	if strings.HasPrefix(s.State, failedPrefix) {
		return s.State
	}
	return ""
}

// In returns String if the relay is in that phase, and otherwise "".
func (c Condition) In(phase Phase) string {
	if c.Phase != phase {
		return ""
	}
	return c.String()
}
