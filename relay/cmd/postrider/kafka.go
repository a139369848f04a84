package main

import (
	"context"
	"errors"
	"regexp"
	"strings"

	"github.com/postrider/postrider/internal/shellquote"
	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/text/advice"
	"github.com/postrider/postrider/relay/kafka"
)

// checkKafka lets the Kafka client judge the properties of the kafka section.
func checkKafka(properties map[string]string) error {
	_, problems, _ := kafka.Parse(properties)
	errs := make([]error, len(problems))
	for i, p := range problems {
		errs[i] = &relay.SetupError{Kind: relay.SetupUsage, Thing: "kafka." + p.Property, Reason: p.Reason, Fix: p.Fix}
	}
	return errors.Join(errs...)
}

// kafkaNotices are lines about properties that were accepted and change nothing.
func kafkaNotices(cfg *config.Loaded) []string {
	if len(cfg.Kafka) == 0 {
		return nil
	}
	_, _, notices := kafka.Parse(cfg.Kafka.Reveal())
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

// withCluster works on the configured cluster, once that answers.
func (c *cli) withCluster(ctx context.Context, do func(*config.Config, *kafka.Cluster) error) error {
	loaded, err := c.load(needKafka)
	if err != nil {
		return err
	}
	props, _, _ := kafka.Parse(loaded.Kafka.Reveal()) // its problems are load's
	cluster, err := kafka.NewCluster(props, kafka.Options{Logger: c.logger(&loaded.Config)})
	if err != nil {
		return err
	}
	defer cluster.Close()
	if err := cluster.Reach(ctx); err != nil {
		return because(ctx, err)
	}
	return do(&loaded.Config, cluster)
}
