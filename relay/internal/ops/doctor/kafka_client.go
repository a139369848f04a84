package doctor

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/kafka"
)

// withKafka gives a check a client of its own. The check is left out if Kafka is not configured or does not answer.
func (d *doctor) withKafka(check func(context.Context, *kafka.Cluster, *kgo.Client) error) func(context.Context) error {
	return func(ctx context.Context) error {
		if len(d.Config.Kafka) == 0 || d.found("kafka.connection") {
			return nil
		}
		return ops.WithClient(ctx, d.Config, check)
	}
}
