package capacity

import (
	"fmt"
	"math"
	"time"
)

// Batching has the relay's settings that decide how many Kafka transactions it commits.
type Batching struct {
	ExactlyOnce bool
	Interval    time.Duration // relay.batch_interval
	Events      int           // relay.batch
	Bytes       float64       // relay.batch_bytes
	Relays      int           // how many publish at the same time
}

const (
	// A relay's transactions follow one another, and take about so long on nearby brokers.
	replicatedTransaction   = 10 * time.Millisecond
	unreplicatedTransaction = 4 * time.Millisecond
	// Below quietRate events a second, a relay that marks rows follows each with a transaction that clears its progress.
	quietRate = 4
)

// transactions estimates the Kafka transactions a second. It assumes that each event has a database transaction of its own.
func transactions(in Input) Figure {
	figure := func(n float64, formula string, args ...any) Figure {
		return Figure{"kafka_transactions_per_second", "Kafka transactions a second", math.Round(n*1e4) / 1e4, Count(n), fmt.Sprintf(formula, args...)}
	}
	b := in.Batching
	if !b.ExactlyOnce {
		return figure(0, "at-least-once delivery uses none")
	}
	each := replicatedTransaction
	if in.Replicas == 1 {
		each = unreplicatedTransaction
	}
	if in.LogOnly {
		b.Relays = 1
	}
	n := min(in.Rate, float64(b.Relays)/max(each, b.Interval).Seconds())
	if full := min(in.Rate, in.Rate*max(1/float64(b.Events), in.Size/b.Bytes)); full > n {
		return figure(full, "rate ÷ events in a full batch")
	}
	formula := fmt.Sprintf("min(rate, %d active ÷ max(%s each, relay.batch_interval %s))", b.Relays, each, b.Interval)
	if n < quietRate*float64(b.Relays) && !in.LogOnly {
		return figure(2*n, "%s × 2, as a quiet relay also clears its progress", formula)
	}
	return figure(n, "%s", formula)
}
