package doctor

import (
	"context"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/format"
)

// registry checks the subjects of the configured topics and of the sampled events.
func (d *doctor) registry(ctx context.Context) error {
	failures, err := format.CheckRegistry(ctx, &d.Config.Config, d.Config.Cluster, d.seen, func(problem string, remedy diagnosis.Text) { d.Add("registry.subject", problem, remedy) })
	for _, f := range failures {
		id := "registry.subject"
		if f.Class == event.ClassUnavailable {
			id = "registry.connection"
		}
		d.Unreachable = d.Unreachable || f.Code == "SCHEMA_REGISTRY_UNAVAILABLE"
		d.Add(id, f.Text, f.Hint)
	}
	return err
}
