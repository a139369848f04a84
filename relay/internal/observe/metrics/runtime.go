package metrics

import "github.com/prometheus/client_golang/prometheus/collectors"

// CollectRuntime adds the standard go_* and process_* metrics. Call it at most once, and not if [Metrics.Collector]
// is registered with a registry that has them already.
func (m *Metrics) CollectRuntime() {
	m.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
}
