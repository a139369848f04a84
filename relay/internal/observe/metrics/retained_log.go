package metrics

import (
	"github.com/prometheus/client_golang/prometheus"
)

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
