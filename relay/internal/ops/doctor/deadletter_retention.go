package doctor

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/kafka/kafkatool"
)

// deadLetterRetention only warns, because no record is in danger until one is open. It passes over a missing or hidden topic.
func (d *doctor) deadLetterRetention(ctx context.Context, client *kgo.Client, topic string) {
	found, _ := kadm.NewClient(client).DescribeTopicConfigs(ctx, topic)
	for _, of := range found {
		for _, c := range of.Configs {
			if (c.Key == "retention.ms" || c.Key == "retention.bytes") && c.MaybeValue() != "-1" {
				d.Warn("deadletters.retention", fmt.Sprintf("topic %s has %s=%s", topic, c.Key, c.MaybeValue()),
					diagnosis.Run(kafkatool.AlterTopic(client, topic, "retention.ms=-1,retention.bytes=-1")))
				return
			}
		}
	}
}
