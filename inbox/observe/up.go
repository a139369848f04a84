package observe

import "strings"

// groupRuns holds what inbox_up needs to know about one group's consumers in this process. Metrics.mu guards it.
type groupRuns struct {
	running map[*func() bool]struct{}
	failed  bool // One has ended with an error, and none has started since.
}

// trackRun implements consumer.Hooks.Running.
func (m *Metrics) trackRun(group string, up func() bool) (end func(error)) {
	group = strings.ToValidUTF8(group, "\uFFFD") // The options are unchecked, and an invalid label would fail every scrape.
	m.mu.Lock()
	defer m.mu.Unlock()
	g := m.runs[group]
	if g == nil {
		g = &groupRuns{running: map[*func() bool]struct{}{}}
		m.runs[group] = g
	}
	g.running[&up] = struct{}{}
	g.failed = false
	return func(err error) {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(g.running, &up)
		if err != nil {
			g.failed = true
		}
	}
}

// value is 1 only if all of the consumers work, so that one cannot hide another's fault. One that the service has
// stopped counts only if it was the last.
func (g *groupRuns) value() float64 {
	if len(g.running) == 0 || g.failed {
		return 0
	}
	for up := range g.running {
		if !(*up)() {
			return 0
		}
	}
	return 1
}
