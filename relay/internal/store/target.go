package store

import (
	"log/slog"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
)

// Target is what it takes to reach an outbox: its configuration, and the access to its Kafka cluster. A relay or a command
// makes one for each outbox and passes it on. A copy with other settings shares the access.
type Target struct {
	config.Config
	Cluster *cluster.Access
	// Shared is what the outboxes of a list have in common. It is nil for an outbox that has its process to itself.
	Shared *share.Set
}

// NewTarget returns a Target that shares its Kafka credentials with no other.
func NewTarget(cfg *config.Config) *Target {
	return &Target{Config: *cfg, Cluster: cluster.New(cfg.Kafka, nil, nil)}
}

// Sibling returns the Target of another outbox in the same process.
func (t *Target) Sibling(cfg *config.Config) *Target {
	return Target{Config: *cfg, Cluster: t.Cluster.For(cfg.Kafka)}.Sharing(t.Shared)
}

// Sharing returns the Target as one of several outboxes in a process.
func (t Target) Sharing(s *share.Set) *Target { return &Target{t.Config, t.Cluster.Sharing(s), s} }

// Linked is for a caller that first checks which brokers answer, and then opens clients. See cluster.Access.Linked.
func (t *Target) Linked(log *slog.Logger) *Target {
	return &Target{t.Config, t.Cluster.Linked(log), t.Shared}
}

// AsWriter is for a caller that inserts events. Readers of the binlog need every column of a new row, whatever database.url asks for marks.
func (t *Target) AsWriter() *Target {
	writer := *t
	if url := t.DatabaseURL(); dburl.HasMinimalRowImage(url) {
		writer.Database.URL = config.NewSecret(dburl.WithoutRowImage(url))
	}
	return &writer
}

// TopicCreation returns relay.create_topics as connections take it.
func (t *Target) TopicCreation() conn.CreateTopics {
	c := t.Relay.CreateTopics
	return conn.CreateTopics{Partitions: int32(c.Partitions), ReplicationFactor: int16(c.ReplicationFactor)}
}
