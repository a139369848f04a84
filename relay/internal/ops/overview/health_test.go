package overview

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/ops/waits"
	"github.com/postrider/postrider/relay/internal/store"
)

func fresh[T any]() *Sample[T] { return &Sample[T]{State: OK, Value: new(T)} }

func TestHealth(t *testing.T) {
	t.Parallel()
	now := time.Now().Add(time.Hour) // recent however slowly the test runs
	for i, c := range []struct {
		want   string
		change func(*Overview)
	}{
		{"healthy", func(v *Overview) { v.Lanes, v.Log, v.Relay.State = nil, nil, condition.SourceStandby }},
		{"healthy", func(v *Overview) { v.Relay.KafkaTrouble = "from before the outbox was emptied" }},
		{"checking", func(v *Overview) { v.Kafka.State = Loading }},
		{"checking", func(v *Overview) { v.Backlog.Stale = true }},
		{"checking", func(v *Overview) { v.Waiting = &Sample[waits.List]{State: OK, Stale: true} }},
		{"healthy", func(v *Overview) { v.Waiting = &Sample[waits.List]{State: Failed} }},
		{"critical kafka_down", func(v *Overview) { v.Kafka.State, v.Kafka.Stale, v.Lanes.State = Failed, true, Failed }},
		{"critical database_down", func(v *Overview) { v.Backlog, v.Relay.State = &Sample[Backlog]{State: Failed}, "starting" }},
		{"critical events_stuck dead_events", func(v *Overview) { v.Backlog.Value.OldestPendingAge, v.Backlog.Value.Dead.Value = 301, 1 }},
		{"critical log_lost", func(v *Overview) { v.Log.Value.State = store.PositionLost }},
		{"warning failed_events events_delayed", func(v *Overview) { v.Backlog.Value.OldestPendingAge, v.Backlog.Value.Failed.Value = 61, 1 }},
		{"warning backlog_unknown", func(v *Overview) { v.Backlog.State, v.Relay.LastPoll = Failed, &now }},
		{"warning kafka_connect_errors", func(v *Overview) { v.Kafka.State, v.Relay.LastAck = Failed, &now }},
		{"warning relay_not_running", func(v *Overview) { v.Relay.State = "stopped" }},
		{"warning database_errors", func(v *Overview) { v.Relay.DatabaseTrouble = "read-only" }},
		{"warning kafka_errors", func(v *Overview) { v.Relay.KafkaTrouble, v.Relay.InFlightEvents = "NOT_ENOUGH_REPLICAS", 1 }},
		{"warning unmarked_events unknown_status", func(v *Overview) { v.Relay.UnmarkedEvents, v.UnknownStatus.Value.Value = 1, 1 }},
		{"warning lanes_unowned", func(v *Overview) { v.Lanes.Value.Total = 4 }},
		{"warning lanes_unknown log_unknown", func(v *Overview) { v.Lanes.State, v.Log.State = Failed, Failed }},
		{"warning log_fallback", func(v *Overview) { v.Relay.State = condition.SourceFallback }},
		{"warning log_behind", func(v *Overview) { v.Log.Value.RetainedBytes = 2 << 30 }},
	} {
		v := &Overview{Relay: condition.Status{State: "polling"}, Backlog: fresh[Backlog](), UnknownStatus: fresh[event.Count](),
			Kafka: fresh[struct{}](), Lanes: fresh[Lanes](), Log: fresh[store.SourceStatus]()}
		c.change(v)
		health := assess(v)
		got := health.Status
		for _, r := range health.Reasons {
			got += " " + r.Code
		}
		require.Equal(t, c.want, got, "case %d", i)
	}
}
