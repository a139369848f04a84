package encoder

import (
	"slices"

	"github.com/postrider/postrider/relay/config"
)

// FileProblems checks the schemas, keys and certificates that outboxes refer to. What several share is reported once.
func FileProblems(outboxes []*config.Loaded) (problems config.Problems) {
	for _, l := range outboxes {
		for _, p := range slices.Concat(CatalogProblems(l), KeyProblems(l), RegistryProblems(l)) {
			if !slices.Contains(problems, p) {
				problems = append(problems, p)
			}
		}
	}
	return problems
}
