package txn

import (
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
)

// forgetAfter is how long a partition counts as unresponsive once it could have been tried again, but had no records.
const forgetAfter = 10 * time.Second

// unresponsive lists the partitions that did not acknowledge in time. A transaction waits for all of its partitions, so these
// are left out for a while. It is safe for concurrent use.
type unresponsive struct {
	mu         sync.Mutex
	partitions map[topics.Partition]outage
}

type outage struct {
	since, retryAt time.Time
	tries          int
}

// add leaves a partition out for one second, then two, and from then on three.
func (u *unresponsive) add(p topics.Partition, waited time.Duration) {
	u.mu.Lock()
	defer u.mu.Unlock()
	o, known := u.partitions[p]
	if !known {
		o.since = time.Now().Add(-waited)
	}
	o.tries = min(o.tries+1, 3)
	o.retryAt = time.Now().Add(time.Duration(o.tries) * time.Second)
	if u.partitions == nil {
		u.partitions = map[topics.Partition]outage{}
	}
	u.partitions[p] = o
}

func (u *unresponsive) remove(p topics.Partition) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.partitions, p)
}

func (u *unresponsive) leftOut(p topics.Partition) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	o, known := u.partitions[p]
	return known && time.Now().Before(o.retryAt)
}

func (u *unresponsive) report(h *conn.Health) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for p, o := range u.partitions {
		if time.Since(o.retryAt) > forgetAfter {
			delete(u.partitions, p)
			continue
		}
		h.Unanswered++
		h.Topics = conn.WithTopic(h.Topics, p.Topic)
	}
}
