package consumer

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// problemDatabase is the key of what is wrong with the database.
const problemDatabase = "database"

// problemOffsets is the key of commits of offsets that fail.
const problemOffsets = "offsets"

// problemGroup is the key of a group that this member is not in.
const problemGroup = "group"

func problemLetters(at topicPartition) string { return "letters " + at.String() }
func problemHeld(at topicPartition) string    { return "held " + at.String() }
func problemFetch(at topicPartition) string   { return fetching + at.String() }

const fetching = "fetch "

// fetchFades is how long an error of reading that is not told again counts. The client tells each as long as it lasts, but
// where nothing is left to read nothing shows that it is over.
const fetchFades = 2 * metadataAge

func (at topicPartition) String() string {
	if at.partition < 0 {
		return cmp.Or(at.topic, "from a broker")
	}
	return fmt.Sprintf("%s-%d", at.topic, at.partition)
}

// problemEvery is how often the same problem is worth a line in the log.
const problemEvery = time.Minute

// problem is something that keeps events from being applied.
type problem struct {
	err   error
	since time.Time
	told  time.Time // in the log
	last  time.Time
}

// problem notes what is wrong and reports whether it is time to log it.
func (c *Consumer) problem(key string, err error) (tell bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	known := c.problems[key]
	if known == nil {
		known = &problem{since: now}
		c.problems[key] = known
	}
	known.err, known.last = err, now
	if key == problemDatabase {
		c.ill.Store(true)
	}
	if tell = now.Sub(known.told) >= problemEvery; tell {
		known.told = now
	}
	return tell
}

// solve takes a problem back.
func (c *Consumer) solve(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.problems, key)
	if key == problemDatabase {
		c.ill.Store(false)
	}
}

// has tells whether a problem is known.
func (c *Consumer) has(key string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.problems[key] != nil
}

// Ready returns nil when the consumer runs and nothing keeps events from being applied, else what
// does: the database or Kafka is away, a topic does not exist or cannot be read, a key is held, the dead-letter topic
// cannot be written, or Run has not joined the group yet or is not in it now. It also fails once an event or a partition has
// stood still for 30s, or a higher Options.SlowHandler, and after Run has returned.
func (c *Consumer) Ready() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopped {
		return fmt.Errorf("consumer %s has stopped", c.o.Group)
	}
	var errs []error
	if !c.joined && !c.lacksAllTopics() {
		errs = append(errs, fmt.Errorf("consumer %s has not joined its group yet", c.o.Group))
	}
	for _, key := range slices.Sorted(maps.Keys(c.problems)) {
		p := c.problems[key]
		if strings.HasPrefix(key, fetching) && time.Since(p.last) > fetchFades {
			delete(c.problems, key)
			continue
		}
		errs = append(errs, fmt.Errorf("%s since %s: %w", key, p.since.UTC().Format(time.RFC3339), p.err))
	}
	return errors.Join(errs...)
}

// PartitionStatus is what the consumer knows of one partition that it owns.
type PartitionStatus struct {
	Topic         string
	Partition     int32
	Committed     int64 // the group's offset as this consumer last committed it, -1 before
	Lag           int64 // records between what is done and the end as of the last fetch
	BufferedBytes int
	Paused        bool // its share of Options.MaxBufferedBytes is full
}

// Status returns the partitions that the consumer owns, by topic and number.
func (c *Consumer) Status() []PartitionStatus {
	owned := c.owned()
	status := make([]PartitionStatus, 0, len(owned))
	for _, p := range owned {
		status = append(status, p.status())
	}
	slices.SortFunc(status, func(a, b PartitionStatus) int {
		if a.Topic != b.Topic {
			return strings.Compare(a.Topic, b.Topic)
		}
		return int(a.Partition - b.Partition)
	})
	return status
}

// owned returns the partitions that this consumer has now.
func (c *Consumer) owned() []*partition {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.parts))
}

func (p *partition) status() PartitionStatus {
	lag := p.lag()
	p.mu.Lock()
	defer p.mu.Unlock()
	return PartitionStatus{
		Topic: p.at.topic, Partition: p.at.partition, Committed: p.committed, Lag: lag,
		BufferedBytes: p.bytes, Paused: p.paused,
	}
}
