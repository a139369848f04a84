// Package kafka publishes records to Kafka, and shares an outbox's lanes between relays. Sink delivers at least once, and
// Transactions exactly once, together with a Group. Parse reads their settings under the names that the Java client uses.
// The package knows nothing of tables or configuration files: records come in, and receipts and failures go out.
package kafka

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/record/partitioner"
	"github.com/postrider/postrider/relay/internal/text/secret"
)

// Config is a checked set of Kafka client properties. Get one from Parse: the zero value names no
// broker. It holds secrets, and shows none when it is printed or marshalled.
type Config struct {
	Seeds       []string // bootstrap.servers, host:port
	ClientID    string   // client.id
	Compression string   // compression.type: none, gzip, snappy, lz4, zstd
	Protocol    string   // security.protocol: PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL
	Mechanism   string   // sasl.mechanism in force; empty without SASL
	InstanceID  string   // group.instance.id; empty for a member that leaves the group when it stops

	// MaxRequestSize is max.request.size in bytes: no larger Produce request is sent. 0 when it is not
	// set: then each topic's own max.message.bytes is the limit.
	MaxRequestSize int
	// BufferMemory is buffer.memory in bytes: while records of earlier writes that were not answered
	// hold more than this, new ones are not taken.
	BufferMemory int64

	parsed  settings.Config
	network *conn.Network // shared by copies of the Config
}

// Parse reads the Java client's property names. It reports every problem at once, in the order of the
// names; the Config is usable when there is none. Files that properties name (keys, certificates,
// tokens) are read to check them.
func Parse(props map[string]string) (Config, []Problem, []Notice) {
	s, problems, notices := settings.Parse(props)
	return Config{Seeds: s.Seeds, ClientID: s.ClientID, Compression: s.Compression, Protocol: s.Protocol, Mechanism: s.Mechanism,
		InstanceID: s.InstanceID, MaxRequestSize: s.MaxRequestSize, BufferMemory: s.BufferMemory,
		parsed: s, network: conn.NewNetwork(s.Seeds)}, problems, notices
}

// settings applies the exported fields, which a program may have changed since Parse.
func (c *Config) settings() *settings.Config {
	s := c.parsed
	s.Seeds, s.ClientID, s.Compression, s.Protocol, s.Mechanism = c.Seeds, c.ClientID, c.Compression, c.Protocol, c.Mechanism
	s.InstanceID, s.MaxRequestSize, s.BufferMemory = c.InstanceID, c.MaxRequestSize, c.BufferMemory
	return &s
}

// Principal is what brokers call this client in their ACLs, as far as the properties tell.
func (c *Config) Principal() string { return c.settings().Principal() }

// WithReload returns a Config that calls properties before each connection and authentication, and uses the ssl.* and
// sasl.* values it returns. Invalid values are logged, and the last valid ones stay in use. Other properties,
// security.protocol and sasl.mechanism do not change.
func (c *Config) WithReload(properties func() (map[string]string, error), log *slog.Logger) Config {
	reloading := *c
	reloading.parsed = c.settings().WithReload(properties, nil, log)
	return reloading
}

// Problem is a property that cannot be used. Its fields are Property, a Reason that never holds a secret, and an optional Fix.
type Problem = settings.Problem

// Notice is a Property that was accepted but has no effect or was adjusted, with the reason in Text.
type Notice = settings.Notice

// Property describes one known name: its Name, Kind, Default and Doc, and whether its value is a Secret.
type Property = settings.Property

// Kind says what becomes of a property.
type Kind = settings.Kind

// The kinds of properties.
const (
	Applied  = settings.Applied  // takes effect
	NoEffect = settings.NoEffect // accepted, with a notice that says why it changes nothing
	Refused  = settings.Refused  // a problem, with the reason
)

// Properties lists every known name in alphabetical order.
func Properties() []Property { return settings.Properties() }

// IsSecret reports whether the value of a property must not be shown. It is true for unknown names too, because a
// misspelt password is still a password.
func IsSecret(name string) bool { return settings.IsSecret(name) }

// Secret is a password, key or token. Only its Reveal method shows the value: formatting verbs, marshallers and loggers
// get eight asterisks, or nothing for an empty one. The zero Secret is empty.
type Secret = settings.Secret

// NewSecret wraps value.
func NewSecret(value string) Secret { return secret.New(value) }

// Options are the settings that are not client properties. The zero value works.
type Options struct {
	// Patience is how long Write waits for a partition that does not answer, and for topics to be
	// looked up. Write takes at most five times as long, answers or not. A cluster that is measured to be slow
	// gets up to request.timeout.ms more, and pauses imposed by a quota do not count. Defaults to 1 s.
	Patience time.Duration
	// UnknownTopicGrace is the Grace of failures for topics that do not exist. Defaults to 1 minute;
	// negative for none.
	UnknownTopicGrace time.Duration
	// TopicTTL is how long a topic's metadata is used before it is refreshed. Defaults to 30 s.
	TopicTTL time.Duration
	// CreateTopics lets the sink create topics that are missing. The zero value creates none.
	CreateTopics CreateTopics
	// Partitioner maps keys to partitions: "murmur2" as in the Java client, which is the default, "crc32" as in
	// librdkafka, or "fnv1a" as in sarama.
	Partitioner string
	// Logger receives what the sink does on its own. Nil discards it.
	Logger *slog.Logger
	// Dial replaces the network, for brokers in the same process and for tests. It is called with a
	// context that bounds the attempt.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// OnThrottle, if set, is called with each pause that a broker imposes for a quota. It may be called
	// concurrently and must not block.
	OnThrottle func(pause time.Duration)
}

// CreateTopics says how topics are created. A field that is 0 beside one that is not leaves the number
// to the broker.
type CreateTopics struct {
	Partitions        int32
	ReplicationFactor int16
}

func (c *Config) connect(o Options) (*conn.Conn, error) {
	return conn.New(*c.settings(), c.network, conn.Options{ResponseTimeout: o.Patience, UnknownTopicGrace: o.UnknownTopicGrace, TopicTTL: o.TopicTTL,
		CreateTopics: conn.CreateTopics(o.CreateTopics), Partitioner: partitioner.Name(o.Partitioner), Logger: o.Logger, Dial: o.Dial, OnThrottle: o.OnThrottle})
}
