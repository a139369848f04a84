package consumer

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

// checkTruncation applies Options.OffsetLost when a new leader lacks records that were already read. The client has
// by then moved back to where the logs diverge, whatever its reset policy.
func (c *Consumer) checkTruncation(topic string, number int32, err error) {
	var loss *kgo.ErrDataLoss
	if !errors.As(err, &loss) {
		return
	}
	p := c.partition(topicPartition{topic, number})
	if p == nil {
		return
	}
	err = fmt.Errorf("%s: the log was truncated from offset %d to %d: %d messages are gone",
		p.at, loss.ConsumedTo, loss.ResetTo, max(0, loss.ConsumedTo-loss.ResetTo))
	if c.o.OffsetLost == ContinueOnLoss {
		p.log.Error("the group's offset is lost; continuing where the log was truncated", "offset", loss.ConsumedTo, "error", err)
		p.rewind(loss.ResetTo)
		return
	}
	p.close()
	c.fail(c.offsetLost(err, loss.ResetTo, true))
}

// rewind makes the committed offset follow the reader back to an earlier one. Otherwise the partition's next owner
// would skip the records that reuse the truncated offsets.
func (p *partition) rewind(to int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.order.rewind(to)
	p.epoch = -1
}
