package topics

import (
	"sync"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/topicread"
)

// backdated holds the topics that warnIfBackdated has reported in the current minute.
type backdated struct {
	sync.Mutex
	topics map[string]bool
	since  time.Time
}

// warnIfBackdated reports a record that the broker will delete early. It is still sent, because running consumers
// receive it, and with its timestamp, because they may depend on that.
func (c *Cache) warnIfBackdated(t *Info, at time.Time) {
	age := time.Since(at)
	if !topicread.ExpiresEarly(age, t.retention) {
		return
	}
	b := &c.backdated
	b.Lock()
	defer b.Unlock()
	if time.Since(b.since) >= time.Minute {
		b.topics, b.since = map[string]bool{}, time.Now()
	}
	if !b.topics[t.Name] {
		b.topics[t.Name] = true
		c.conn.Log.Warn("a record's timestamp is near or past the topic's retention; Kafka may delete it before it is read",
			"topic", t.Name, "retention.ms", t.retention.Milliseconds(), "age", age.Round(time.Second).String(),
			"hint", diagnosis.Say("raise the topic's retention.ms or unset record.timestamp, then run ").Run("postrider verify --repair"))
	}
}
