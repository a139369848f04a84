package format

import (
	"slices"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
)

// FileProblems checks the schemas, keys and certificates that outboxes refer to. What several share is reported once.
func FileProblems(outboxes []*config.Loaded) (problems config.Problems) {
	for _, l := range outboxes {
		_, keysErr := Protection(&l.Config)
		for _, p := range slices.Concat(CatalogProblems(l), Problems(l, keysErr), registryProblems(l)) {
			if !slices.Contains(problems, p) {
				problems = append(problems, p)
			}
		}
	}
	return problems
}

// Problems reports a *event.SetupError about a setting at the place where the setting was given.
func Problems(l *config.Loaded, err error) config.Problems {
	if e := event.AsSetup(err); e != nil {
		return config.Problems{{Where: l.Origin(e.Thing), Key: e.Thing, Reason: e.Reason, Next: e.Fix}}
	}
	return nil
}
