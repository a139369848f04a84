package metrics

import "github.com/prometheus/client_golang/prometheus"

type retentionMetrics struct {
	deleted       prometheus.Counter
	success, size *prometheus.GaugeVec
}

func newRetentionMetrics(registry *prometheus.Registry) retentionMetrics {
	m := retentionMetrics{
		deleted: counter("outbox_retention_deleted_total", "Expired rows that this relay removed."),
		success: prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "outbox_retention_last_success_timestamp_seconds",
			Help: "When this relay last completed a retention pass; 0 if it has not, absent if retention is off."}, nil),
		size: prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "outbox_table_size_bytes",
			Help: "Size of the outbox table and its indexes. An estimate on MySQL and MariaDB; the whole database on SQLite."}, nil),
	}
	registry.MustRegister(m.deleted, m.success, m.size)
	return m
}

// Pruned counts rows that retention removed.
func (m *Metrics) Pruned(rows int64) { m.retention.deleted.Add(float64(rows)) }

// RetentionRan records an attempted retention pass, and its time if it was completed.
func (m *Metrics) RetentionRan(completed bool) {
	if gauge := m.retention.success.WithLabelValues(); completed {
		gauge.SetToCurrentTime()
	}
}

// SetTableSize sets outbox_table_size_bytes, or removes it if the size is not known.
func (m *Metrics) SetTableSize(bytes int64, known bool) {
	if !known {
		m.retention.size.Reset()
		return
	}
	m.retention.size.WithLabelValues().Set(float64(bytes))
}
