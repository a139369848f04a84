package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/postrider/postrider/relay/internal/observe/condition"
)

// States of a relay that follows the database's change log.
const (
	SourceTailing  = "tailing"
	SourceFallback = "fallback" // polling because the log is unavailable
	SourceSnapshot = "snapshot" // publishing the rows that existed at the first start
	SourceLost     = "lost"     // the log no longer holds the stored position
	SourceStandby  = "standby"
)

// SetSource sets the state shown in outbox_source_state and the status document. detail explains a failure.
// An empty state reverts to that of the polling loop.
func (m *Metrics) SetSource(state, detail string) {
	m.counts.source.Store(&condition.Source{State: state, Trouble: detail})
}

func newRetainedLog(registry *prometheus.Registry) *prometheus.GaugeVec {
	gauge := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "outbox_retained_log_bytes",
		Help: "Bytes of WAL or binlog that the relay still needs; absent unless relay.after_send is leave."}, nil)
	registry.MustRegister(gauge)
	return gauge
}

// SetRetainedLog sets outbox_retained_log_bytes, or removes it if the size is not known.
func (m *Metrics) SetRetainedLog(bytes int64, known bool) {
	if !known {
		m.retainedLog.Reset()
		return
	}
	m.retainedLog.WithLabelValues().Set(float64(bytes))
}
