package kafka

import (
	"math"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// max.request.size limits a record, and also a request with several records. A record so close to the limit that the
// request header no longer fits is oversize. The library has one limit per client, so such a record is sent alone,
// through a client with room for the header.

// maxTopicName is Kafka's limit.
const maxTopicName = 249

func (c *Config) oversize(y *sending, transactionalID string) bool {
	return c.MaxRequestSize > 0 && batchOverhead+y.size+c.requestHeader(y.rec.Topic, transactionalID) > c.MaxRequestSize
}

// oversizeOptions leave room for one oversize record in a request, but not for two.
func (c *Config) oversizeOptions(transactionalID string) []kgo.Opt {
	limit := int32(c.MaxRequestSize + c.requestHeader("", transactionalID) + maxTopicName)
	return []kgo.Opt{kgo.BrokerMaxWriteBytes(limit), kgo.ProducerBatchMaxBytes(limit)}
}

// oversizeClient is created on first use, and closed with the client that it belongs to.
type oversizeClient struct {
	once   sync.Once
	client *kgo.Client
}

// producerFor returns the client for a round that starts with y. A partition has one round in flight at a time, so
// changing the producer between rounds keeps the order.
func (s *Sink) producerFor(c *client, y *sending) *kgo.Client {
	if !s.cfg.oversize(y, "") {
		return c.Client
	}
	c.oversize.once.Do(func() {
		c.oversize.client, _ = s.newSeededClient(s.cfg.oversizeOptions("")...)
	})
	if c.oversize.client == nil { // c is closed, and fails the record
		return c.Client
	}
	return c.oversize.client
}

// Close also closes the client for oversize records.
func (c *client) Close() {
	c.Client.Close()
	if c.oversize.once.Do(func() {}); c.oversize.client != nil {
		c.oversize.client.Close()
	}
}

// hasOversize is asked before the transaction has its id, so it allows for the longest.
func (x *transaction) hasOversize() bool {
	cfg := &x.b.s.cfg
	if cfg.MaxRequestSize == 0 {
		return false
	}
	group, _ := x.b.t.g.control()
	id := x.b.t.id(group, math.MaxInt32)
	for i := range x.data {
		if cfg.oversize(&x.data[i], id) {
			return true
		}
	}
	return false
}
