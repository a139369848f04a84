package run

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/postrider/postrider/relay/internal/ops/roster"
)

// abandonedSlots reports the replication slots of dropped tenants, whose own metrics have gone with them.
type abandonedSlots struct {
	retained prometheus.Gauge
	logged   map[string]bool
}

func newAbandonedSlots() abandonedSlots {
	return abandonedSlots{logged: map[string]bool{}, retained: prometheus.NewGauge(prometheus.GaugeOpts{Name: "outbox_abandoned_log_bytes",
		Help: "Largest amount of WAL retained by any PostgreSQL replication slot whose outbox table was dropped."})}
}

func (s *supervisor) checkSlots(ctx context.Context, list *roster.Roster) {
	var most int64
	for _, slot := range list.AbandonedSlots(ctx) {
		if most = max(most, slot.RetainedBytes); !s.slots.logged[slot.Name] {
			s.slots.logged[slot.Name] = true
			problem := slot.Problem()
			s.log.Warn(problem.Reason, "advice", problem.Fix)
		}
	}
	s.slots.retained.Set(float64(most))
}
