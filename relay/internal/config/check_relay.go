package config

import (
	"fmt"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
)

func (c *checker) relay() {
	r := &c.Relay
	c.source()
	c.choice("relay.claim", string(r.Claim), []string{string(event.ClaimSingle), string(event.ClaimLanes), string(event.ClaimRows)})
	within(c, "relay.lanes", r.Lanes, 1, 1000)
	if r.MinActive != 0 { // 0 means the default.
		within(c, "relay.min_active", r.MinActive, 1, 1000)
	}
	within(c, "relay.flows", r.Flows, 1, 16)
	c.duration("relay.session_timeout", r.SessionTimeout, time.Second, 30*time.Minute)
	c.choice("relay.delivery", r.Delivery, []string{AtLeastOnce, ExactlyOnce})
	if r.TransactionProtocol != "" {
		c.choice("relay.transaction_protocol", r.TransactionProtocol, []string{"auto", TransactionsV1})
	}
	if r.Delivery == ExactlyOnce && r.Claim != event.ClaimLanes {
		c.bad("relay.delivery", "exactly-once requires producer fencing, which claim: "+string(r.Claim)+" does not provide", diagnosis.Say("use claim: lanes, or delivery: at-least-once"))
	}
	c.group()
	within(c, "relay.batch", r.Batch, 1, 100_000)
	within(c, "relay.batch_bytes", r.BatchBytes, KiB, GiB)
	c.duration("relay.batch_interval", r.BatchInterval, 0, time.Second)
	c.duration("relay.poll_interval", r.PollInterval, time.Millisecond, time.Hour)
	c.duration("relay.claim_timeout", r.ClaimTimeout, time.Second, 24*time.Hour)
	c.duration("relay.shutdown_timeout", r.ShutdownTimeout, time.Second, time.Hour)
	c.duration("relay.unknown_topic_grace", r.UnknownTopicGrace, 0, 24*time.Hour)
	if len(r.Name) > 64 || strings.ContainsFunc(r.Name, func(x rune) bool { return x < 0x20 }) {
		c.bad("relay.name", "is longer than 64 bytes or contains control characters", diagnosis.Say("use a short, printable name"))
	}
	if t := r.CreateTopics; t.Wanted() {
		c.orDefault("relay.create_topics.partitions", t.Partitions, 10_000)
		c.orDefault("relay.create_topics.replication_factor", t.ReplicationFactor, 100)
	}
}

// group checks what is about the group in which relays share lanes.
func (c *checker) group() {
	for _, name := range []string{"group.protocol", "group.instance.id"} {
		if !c.Kafka[name].Empty() && c.Relay.Claim != event.ClaimLanes {
			c.bad("kafka."+name, "applies only to lanes mode, but relay.claim is "+string(c.Relay.Claim), diagnosis.Say("use claim: lanes, or remove it"))
		}
	}
	if strings.EqualFold(c.Kafka["group.protocol"].Reveal(), "consumer") && c.Origin("relay.session_timeout").given() {
		c.bad("relay.session_timeout", "has no effect with kafka.group.protocol: consumer: the brokers set it (group.consumer.session.timeout.ms, 45s by default)", diagnosis.Say("remove it"))
	}
}

// orDefault checks a number for topics that are created: -1 leaves it to the broker.
func (c *checker) orDefault(path string, value, high int) {
	switch {
	case value == 0:
		c.bad(path, "is required to create topics", diagnosis.Say("set both partitions and replication_factor; -1 is the broker's default"))
	case value != -1 && (value < 1 || value > high):
		c.bad(path, fmt.Sprintf("%d is out of range", value), diagnosis.Say(fmt.Sprintf("use 1 to %d, or -1 for the broker's default", high)))
	}
}

func (c *checker) retry() {
	const longest = 30 * 24 * time.Hour
	r := &c.Relay.Retry
	c.choice("relay.retry.on_dead", r.OnDead, []string{event.OnDeadHold, event.OnDeadSkip})
	if reason := topicTrouble(r.DeadLetterTopic); r.DeadLetterTopic != "" && reason != "" {
		c.bad("relay.retry.dead_letter_topic", reason, nil)
	} else if strings.Contains(r.DeadLetterTopic, "$") {
		c.bad("relay.retry.dead_letter_topic", "cannot be a template", diagnosis.Say("use a fixed topic name"))
	}
	within(c, "relay.retry.max_attempts", r.MaxAttempts, 1, 1_000_000)
	b := &r.Backoff
	c.duration("relay.retry.backoff.initial", b.Initial, time.Millisecond, longest)
	c.duration("relay.retry.backoff.max", b.Max, time.Millisecond, longest)
	within(c, "relay.retry.backoff.factor", b.Factor, 1, 100)
	within(c, "relay.retry.backoff.jitter", b.Jitter, 0, 1)
	if b.Initial > b.Max {
		path := "relay.retry.backoff.initial"
		if !c.Origin(path).given() {
			path = "relay.retry.backoff.max"
		}
		c.bad(path, fmt.Sprintf("initial %s is longer than max %s", formatDuration(b.Initial), formatDuration(b.Max)), nil)
	}
	c.schedule()
}

// schedule checks the stepped waits, which take the place of backoff and max_attempts.
func (c *checker) schedule() {
	r := &c.Relay.Retry
	if len(r.Schedule) == 0 {
		return
	}
	for _, name := range []string{"initial", "factor", "max", "jitter"} {
		if path := "relay.retry.backoff." + name; c.Origin(path).given() {
			c.bad(path, "conflicts with relay.retry.schedule, which replaces backoff", diagnosis.Say("keep one of them"))
		}
	}
	attempts := len(r.Schedule) + 1
	if c.Origin("relay.retry.max_attempts").given() && r.MaxAttempts != attempts {
		c.bad("relay.retry.max_attempts", fmt.Sprintf("conflicts with relay.retry.schedule: after %d retries an event becomes DEAD at attempt %d", len(r.Schedule), attempts), diagnosis.Say("remove it"))
	}
	if r.MaxAttempts != attempts {
		r.MaxAttempts = attempts
		c.Origins["relay.retry.max_attempts"] = c.Origin("relay.retry.schedule")
	}
	if len(r.Schedule) > 100 {
		c.bad("relay.retry.schedule", "has more than 100 delays", diagnosis.Say("use relay.retry.backoff"))
		return
	}
	for i, wait := range r.Schedule {
		c.duration(fmt.Sprintf("relay.retry.schedule[%d]", i), wait, time.Millisecond, 30*24*time.Hour)
	}
}
