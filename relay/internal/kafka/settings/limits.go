package settings

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/kafka/recordsize"
)

// MaxBatch caps a partition's batch in bytes, even if its topic allows more.
const MaxBatch = 1 << 20

// AnyBatchSize is enough bytes for a batch with the largest record.
const AnyBatchSize = recordsize.Max + 1024

// RequestRoom is enough bytes for a request that names about a thousand partitions.
const RequestRoom = 32 << 10

const (
	maxName = 249
	// loginRoom is enough for a SASL request with a token.
	loginRoom = 16 << 10
	// requestOverhead bounds what a Produce request adds to one batch, apart from the topic, client and transactional ids.
	requestOverhead = 80
)

// RequestHeader bounds the bytes that a Produce request adds to one batch.
func (c *Config) RequestHeader(topic, transactionalID string) int {
	return requestOverhead + len(topic) + len(c.ClientID) + len(transactionalID)
}

// BatchLimit lowers a limit on a batch so that its request fits max.request.size.
func (c *Config) BatchLimit(limit int, topic, transactionalID string) int {
	if c.MaxRequestSize > 0 {
		limit = min(limit, c.MaxRequestSize-c.RequestHeader(topic, transactionalID))
	}
	return min(limit, MaxBatch)
}

// Oversize reports whether a record is within max.request.size, but so close to it that the request's header no longer
// fits. The property limits both a record and a request with several records, while the library has one limit per
// client. Such a record is therefore sent alone, through a client with AnyRequestSize.
func (c *Config) Oversize(recordSize int, topic, transactionalID string) bool {
	return c.MaxRequestSize > 0 && recordsize.BatchOverhead+recordSize+c.RequestHeader(topic, transactionalID) > c.MaxRequestSize
}

// LimitRequests returns the options of a client whose Produce requests must not exceed limit bytes, unless that is 0.
func (c *Config) LimitRequests(limit int) []kgo.Opt {
	if c.UsesSASL() {
		return limitOptions(limit, loginRoom)
	}
	return limitOptions(limit, 0)
}

// limitOptions allows requests of room bytes even if limit is lower. The library has one limit for requests of all kinds,
// while max.request.size is meant only for records.
func limitOptions(limit, room int) []kgo.Opt {
	if limit == 0 {
		return nil
	}
	return []kgo.Opt{kgo.BrokerMaxWriteBytes(int32(max(limit, room))), kgo.ProducerBatchMaxBytes(int32(limit))}
}

// AnyRequestSize restores the brokers' default limit, for a client that sends no records, or whose user keeps its
// Produce requests small.
func AnyRequestSize() kgo.Opt { return kgo.BrokerMaxWriteBytes(100 << 20) }

// NameProblem says why Kafka would reject a topic name or an instance id, or returns "".
func NameProblem(name string) string {
	switch {
	case name == "":
		return "the name is empty"
	case name == "." || name == "..":
		return `"." and ".." are not allowed`
	case len(name) > maxName:
		return fmt.Sprintf("the name has %d characters; at most %d are allowed", len(name), maxName)
	}
	for _, c := range []byte(name) {
		letter := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
		if !letter && c != '.' && c != '_' && c != '-' {
			return fmt.Sprintf("the name contains %q", c)
		}
	}
	return ""
}
