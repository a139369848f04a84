package doctor

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/preflight"
)

// These are the limits of one MSK Serverless cluster.
const (
	serverlessPartitions  = 120 // of compacted topics
	serverlessConnections = 3000
)

var serverlessSeed = regexp.MustCompile(`(?i)\.kafka-serverless\.[a-z0-9-]+\.amazonaws\.com(\.cn)?\.?(:\d+)?$`)

// Capacity adds up what outboxes need of their Kafka clusters. It connects to nothing, and is safe for concurrent use.
type Capacity struct {
	mu       sync.Mutex
	clusters map[string]needs // by their sorted bootstrap servers
}

type needs struct{ outboxes, partitions, clients int }

// connections is an estimate. A busy client has one to a seed, and two to each broker.
func (n needs) connections(brokers int) int { return n.clients * (1 + 2*brokers) }

func (c *Capacity) add(cfg *config.Config, listed bool) {
	seeds := strings.FieldsFunc(cfg.Kafka.Reveal()["bootstrap.servers"], func(r rune) bool { return r == ',' || r == ' ' })
	if len(seeds) == 0 {
		return
	}
	slices.Sort(seeds)
	cluster := strings.Join(seeds, ",")
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.clusters == nil {
		c.clusters = map[string]needs{}
	}
	n := c.clusters[cluster]
	c.clusters[cluster] = needs{n.outboxes + 1, n.partitions + cfg.Relay.Lanes, n.clients + kafkaClients(cfg, listed)}
}

// kafkaClients counts those that a relay uses for an outbox while it sends.
func kafkaClients(cfg *config.Config, listed bool) int {
	r := cfg.Relay
	if r.Claim != event.ClaimLanes {
		return 1 + r.Flows
	}
	flows, perFlow := min(r.Flows, r.Lanes), 1
	if cfg.LogOnly() {
		flows = 1
	}
	switch {
	case r.Delivery != config.ExactlyOnce:
	case listed: // It waits for its transactional client rather than open another.
		perFlow++
	default:
		perFlow += 3
	}
	return 2 + flows*perFlow // The group has a client for its member, and one for other requests.
}

// Report describes the needs of the outboxes that were diagnosed with this Capacity.
func (c *Capacity) Report(ignore []string) *preflight.Report {
	d := &doctor{Options: Options{Ignore: ignore}, Report: preflight.NewReport()}
	c.describe(d.Report)
	d.finish()
	return d.Report
}

func (c *Capacity) describe(r *preflight.Report) {
	const id = "kafka.capacity"
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, cluster := range slices.Sorted(maps.Keys(c.clusters)) {
		n, who := c.clusters[cluster], "1 outbox needs"
		if n.outboxes > 1 {
			who = fmt.Sprintf("%d outboxes need", n.outboxes)
		}
		evidence := fmt.Sprintf("%s %d compacted partitions on %s, and each relay process about %d connections with one broker, or %d with three",
			who, n.partitions, cluster, n.connections(1), n.connections(3))
		serverless := slices.ContainsFunc(strings.Split(cluster, ","), serverlessSeed.MatchString)
		if serverless {
			evidence += fmt.Sprintf("; MSK Serverless allows %d compacted partitions and %d connections in all", serverlessPartitions, serverlessConnections)
		}
		const orMove = "or move outboxes to another cluster"
		switch {
		case serverless && n.partitions >= serverlessPartitions:
			r.Add(id, evidence, diagnosis.Say("lower relay.lanes; for an outbox that has run, stop its relays and run ").Run("postrider lanes reset").Say("\n"+orMove))
		case serverless && n.connections(3) >= serverlessConnections:
			r.Add(id, evidence, diagnosis.Say("lower relay.flows\n"+orMove))
		default:
			r.Note(id, diagnosis.Say(evidence))
		}
	}
}

// capacity runs after the Kafka checks, which adopt the lane count of an existing control topic.
func (d *doctor) capacity() {
	if d.Capacity != nil {
		d.Capacity.add(&d.Config.Config, d.Listed)
		return
	}
	var own Capacity
	own.add(&d.Config.Config, d.Listed)
	own.describe(d.Report)
}
