package overview

import (
	"cmp"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/waits"
	"github.com/postrider/postrider/relay/internal/store"
)

// The values of Health.Status. Warning and Critical are also the severities of a Reason.
const (
	Healthy  = "healthy"
	Checking = "checking" // nothing is known to be wrong, but a sample is missing
	Warning  = "warning"
	Critical = "critical"
)

// These match the alert rules in deploy.
const (
	delayedAfter = time.Minute
	stuckAfter   = 5 * time.Minute
	maxLogBytes  = 1 << 30
)

// Health says whether events are reaching Kafka and its consumers, and if not, why.
type Health struct {
	Status  string   `json:"status"`
	Reasons []Reason `json:"reasons"` // most severe first
}

// Reason is one problem.
type Reason struct {
	Code     string `json:"code"`
	Severity string `json:"severity"`
	Detail   string `json:"detail,omitempty"`
}

func (v *Overview) waits() *waits.List { return cmp.Or(v.Waiting.value(), &waits.List{}) }

// DeadLetters returns the number of open ones. The declared groups may have been counted before the others.
func (v *Overview) DeadLetters() int64 {
	return max(cmp.Or(v.Consumers.value(), &Consumers{}).DeadLetters, v.waits().OpenDeadLetters())
}

func recent(t *time.Time) bool { return t != nil && time.Since(*t) < 10*time.Second }

// assess ignores doctor, which only viewers may see. A stale sample still reports its
// problems, but is no proof of health.
func assess(v *Overview) Health {
	h := Health{Status: Healthy, Reasons: []Reason{}}
	check := func(found bool, severity, code, detail string) {
		if found {
			h.Reasons = append(h.Reasons, Reason{Code: code, Severity: severity, Detail: detail})
		}
	}
	r := v.Relay
	backlog := cmp.Or(v.Backlog.Value, &Backlog{})
	lanes := cmp.Or(v.Lanes.value(), &Lanes{})
	log := cmp.Or(v.Log.value(), &store.SourceStatus{})
	reachable := !v.Backlog.failed() && !v.Kafka.failed()
	running := r.State != "starting" && r.State != "stopped"
	stuck := backlog.OldestPendingAge > stuckAfter.Seconds()
	// Only an acknowledgement clears the last Kafka error, so it says nothing about an idle relay.
	busy := backlog.Pending.Value > 0 || r.InFlightEvents > 0 || log.BehindBytes > 0
	unmarked := r.UnmarkedEvents > 0 || slices.ContainsFunc(lanes.Lanes, func(l ops.Lane) bool { return l.UnmarkedEvents > 0 })
	// The relay's own progress outweighs a failed sample: a count can time out, or a bootstrap server can be down.
	polling, publishing := recent(r.LastPoll) && r.DatabaseTrouble == "", recent(r.LastAck)

	check(v.failure != "", Critical, "relay_not_running", v.failure)
	check(v.Backlog.failed() && !polling, Critical, "database_down", cmp.Or(r.DatabaseTrouble, v.Backlog.Error))
	check(v.Kafka.failed() && !publishing, Critical, "kafka_down", v.Kafka.Error)
	check(r.State == condition.SourceLost || log.State == store.PositionLost, Critical, "log_lost", *cmp.Or(log.Error, &r.SourceTrouble))
	check(r.Stalled != "", Critical, "stalled", r.Stalled)
	check(stuck, Critical, "events_stuck", "")
	check(v.Backlog.failed() && polling, Warning, "backlog_unknown", v.Backlog.Error)
	check(v.Kafka.failed() && publishing, Warning, "kafka_connect_errors", v.Kafka.Error)
	check(reachable && !running && v.failure == "", Warning, "relay_not_running", cmp.Or(r.DatabaseTrouble, r.KafkaTrouble))
	check(running && !v.Backlog.failed() && r.DatabaseTrouble != "", Warning, "database_errors", r.DatabaseTrouble)
	check(running && !v.Kafka.failed() && busy && r.KafkaTrouble != "", Warning, "kafka_errors", r.KafkaTrouble)
	check(backlog.Dead.Value > 0, Warning, "dead_events", "")
	check(backlog.Failed.Value > 0, Warning, "failed_events", "")
	check(!stuck && backlog.OldestPendingAge > delayedAfter.Seconds(), Warning, "events_delayed", "")
	check(backlog.datedAhead, Warning, "events_dated_ahead", "")
	check(unmarked, Warning, "unmarked_events", r.UnmarkedDetail)
	check(v.UnknownStatus.Value != nil && v.UnknownStatus.Value.Value > 0, Warning, "unknown_status", "")
	check(lanes.Owned < lanes.Total, Warning, "lanes_unowned", "")
	check(reachable && running && v.Lanes.failed(), Warning, "lanes_unknown", "")
	check(r.State == condition.SourceFallback, Warning, "log_fallback", r.SourceTrouble)
	check(max(log.BehindBytes, log.RetainedBytes) > maxLogBytes, Warning, "log_behind", "")
	check(reachable && running && v.Log.failed(), Warning, "log_unknown", "")
	check(v.waits().HasProblem(), Warning, consumersWaiting, "")
	check(v.waits().UnappliedReplays() > 0, Warning, "replays_unapplied", "")
	check(v.waits().DeletedWarning() != "", Warning, "consumers_records_deleted", v.waits().DeletedWarning())
	check(v.DeadLetters() > 0, Warning, "dead_letters", "")
	check(!v.Kafka.failed() && v.waits().Unchecked() != "", Warning, "consumers_unchecked", v.waits().Unchecked())

	switch {
	case len(h.Reasons) > 0:
		h.Status = h.Reasons[0].Severity
	case v.Backlog.pending() || v.Kafka.pending() || v.Log.pending() || v.Waiting.pending() || v.Consumers.pending():
		h.Status = Checking
	}
	return h
}
