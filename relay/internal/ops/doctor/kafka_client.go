package doctor

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
)

// withKafka gives a check a client of its own. The check is left out if Kafka is not configured or does not answer.
func (d *doctor) withKafka(check func(context.Context, *kgo.Client) error) func(context.Context) error {
	return func(ctx context.Context) error {
		if len(d.Config.Kafka) == 0 || d.found("kafka.connection") {
			return nil
		}
		return d.Config.Cluster.WithClient(ctx, func(client *kgo.Client) error { return check(ctx, client) })
	}
}
