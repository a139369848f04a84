package roster

import (
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// UnchosenListeners predicts, without a database, which relays would refuse Spring Modulith's table.
func UnchosenListeners(outboxes []*config.Loaded) (problems config.Problems) {
	for _, l := range outboxes {
		if l.Outbox.Preset == mapping.SpringModulith && mapping.IgnoresListeners(l.Table()) {
			problems = append(problems, config.ProblemAt(l.Origin("outbox.preset"), "outbox.where", mapping.ListenersCause, mapping.ListenersFix))
		}
	}
	return problems
}
