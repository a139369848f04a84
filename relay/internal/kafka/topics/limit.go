package topics

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/recordsize"
)

var hintRaise = diagnosis.Say("raise the limit: ").
	Run("kafka-configs.sh --bootstrap-server {servers} --alter --entity-type topics --entity-name '{topic}' --add-config max.message.bytes={size}").
	Say(", then run ").Run("postrider events retry EVENT_ID").Say("; or ").Run("retry with --to-topic NAME").Say(", for a topic that takes larger records")

// Limit is the smaller of the topic's and the client's limit on a record.
type Limit struct {
	Bytes int

	owner, property string
	hint            diagnosis.Text
}

// Limit returns the limit for a topic's records.
func (c *Cache) Limit(t *Info) Limit {
	if own := c.conn.Config.MaxRequestSize; own > 0 && own < t.MaxBytes {
		return Limit{own, "client limit", "max.request.size", diagnosis.Say("raise kafka.max.request.size, restart the relays, then run ").Run("postrider events retry EVENT_ID")}
	}
	if t.MaxBytes > recordsize.Max {
		return Limit{recordsize.Max, "client limit", "100 MiB per request", diagnosis.Say("make the event smaller")}
	}
	return Limit{t.MaxBytes, "topic limit", "max.message.bytes", c.conn.Hint(hintRaise, t.Name)}
}

func (l Limit) exceeded(topic string, size int) *event.Failure {
	return &event.Failure{
		Class: event.ClassPermanent, Code: kerr.MessageTooLarge.Message, Hint: l.hint.Replace("{size}", strconv.Itoa((size>>20+1)<<20+1024)),
		Text: fmt.Sprintf("topic %s: record is %d bytes, %s %d (%s)", topic, size, l.owner, l.Bytes, l.property),
	}
}

// Rejection explains why a broker rejected a record that was alone in its batch. MESSAGE_TOO_LARGE names neither the size
// nor the limit, and the limit may have been lowered since it was fetched.
func (c *Cache) Rejection(t *Info, m *Message) *event.Failure {
	if !errors.Is(m.Result, kerr.MessageTooLarge) {
		return c.conn.Failure(t.Name, m.Result)
	}
	size, limit := recordsize.BatchOverhead+m.Size, c.Limit(c.latest(t))
	if size <= limit.Bytes {
		ctx, cancel := c.conn.Step(context.Background(), c.conn.Options.ResponseTimeout)
		defer cancel()
		if t := c.load(ctx, []string{t.Name})[0]; t.Failure == nil {
			limit = c.Limit(t)
		}
	}
	if size > limit.Bytes {
		return limit.exceeded(t.Name, size)
	}
	failure := c.conn.Failure(t.Name, m.Result)
	failure.Text = fmt.Sprintf("topic %s: record is %d bytes, which exceeds the broker's limit", t.Name, size)
	return failure
}
