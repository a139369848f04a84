package kafka

import (
	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/broker/recordsize"
)

const (
	maxRecord     = recordsize.Max
	batchOverhead = recordsize.BatchOverhead
)

func sizeOf(r *relay.Record) int { return recordsize.Of(r) }

// inBatch is what a record takes more, at most, behind others: its offset in the batch has up to three
// bytes below a million records, not one, which may lengthen the length. Its timestamp stays at one,
// since the records of a write share it.
const inBatch = 3

// requestOverhead bounds what a Produce request adds to one batch, apart from the topic, client and transactional ids.
const requestOverhead = 80

func (c *Config) requestHeader(topic, transactionalID string) int {
	return requestOverhead + len(topic) + len(c.ClientID) + len(transactionalID)
}

// batchLimit lowers a limit on a batch so that its request fits max.request.size.
func (c *Config) batchLimit(limit int, topic, transactionalID string) int {
	if c.MaxRequestSize > 0 {
		limit = min(limit, c.MaxRequestSize-c.requestHeader(topic, transactionalID))
	}
	return min(limit, maxBatch)
}
