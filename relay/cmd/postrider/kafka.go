package main

import (
	"context"
	"regexp"
	"strings"

	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

// kafkaNotices are lines about properties that were accepted and change nothing.
func kafkaNotices(cfg *config.Loaded) []string {
	if len(cfg.Kafka) == 0 {
		return nil
	}
	_, _, notices := settings.Parse(cfg.Kafka.Reveal())
	lines := make([]string, len(notices))
	for i, n := range notices {
		lines[i] = "kafka." + n.String()
	}
	return lines
}

var (
	securityProperty   = regexp.MustCompile(`^(security|ssl|sasl)\.`)
	librdkafkaProperty = regexp.MustCompile(`^(sasl\.(username|password|mechanisms|oauthbearer\.(method|client\.(id|secret)))$|ssl\.(ca\.|certificate\.|key\.(location|pem)))`)
)

// commandConfig returns the --command-config for Kafka's tools: kafka_properties_file if Java can connect with it
// alone, or else a placeholder. It is empty for a plaintext connection, and for a list whose outboxes differ.
func commandConfig(loaded *config.Loaded) string {
	if entries := loaded.Outboxes(); len(entries) > 0 {
		shared := commandConfig(entries[0].Loaded)
		for _, e := range entries[1:] {
			if commandConfig(e.Loaded) != shared {
				return ""
			}
		}
		return shared
	}
	if protocol := strings.TrimSpace(loaded.Kafka["security.protocol"].Reveal()); protocol == "" || strings.EqualFold(protocol, "PLAINTEXT") {
		return ""
	}
	file := loaded.KafkaPropertiesFile
	if file == "" || strings.HasPrefix(file, "/dev/") { // a pipe cannot be read again
		return advice.ClientProperties
	}
	for name := range loaded.Kafka {
		if securityProperty.MatchString(name) && loaded.Origin("kafka."+name).Source != file || librdkafkaProperty.MatchString(name) {
			return advice.ClientProperties
		}
	}
	return shellquote.Word(file)
}

func (c *cli) target(cfg *config.Config) *store.Target {
	return &store.Target{Config: *cfg, Cluster: cluster.New(cfg.Kafka, &c.logins, c.logger(cfg))}
}

// withCluster works on the configured cluster, once that answers.
func (c *cli) withCluster(ctx context.Context, do func(*store.Target) error) error {
	loaded, err := c.load(needKafka)
	if err != nil {
		return err
	}
	cfg := c.target(&loaded.Config).Linked(c.logger(&loaded.Config))
	if err := cfg.Cluster.Reach(ctx); err != nil {
		return because(ctx, err)
	}
	return do(cfg)
}
