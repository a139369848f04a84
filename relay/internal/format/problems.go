package format

import (
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
)

// FileProblems checks the schemas, keys and certificates that outboxes refer to. What several share is reported once.
func FileProblems(outboxes []*config.Loaded) (problems config.Problems) {
	for _, l := range outboxes {
		_, keysErr := Protection(&l.Config)
		for _, p := range slices.Concat(CatalogProblems(l), Problems(l, keysErr), registryProblems(l)) {
			if !slices.ContainsFunc(problems, p.Equal) {
				problems = append(problems, p)
			}
		}
	}
	return problems
}

// Problems reports a Diagnosis about a setting at the place where the setting was given.
func Problems(l *config.Loaded, err error) config.Problems {
	if e := diagnosis.As(err); e != nil {
		return config.Problems{config.ProblemAt(l.Origin(e.Thing), e.Thing, e.Reason, e.Fix)}
	}
	return nil
}
