package ops

import (
	"fmt"

	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/kafka"
)

// OpenCluster returns the configured cluster, with the current credentials. The caller closes it.
func OpenCluster(cfg *config.Config) (*kafka.Cluster, error) {
	properties, problems, _ := kafka.Parse(store.KafkaProperties(cfg))
	if len(problems) > 0 {
		return nil, fmt.Errorf("kafka.%s: %s", problems[0].Property, problems[0].Reason)
	}
	return kafka.NewCluster(properties, kafka.Options{})
}
