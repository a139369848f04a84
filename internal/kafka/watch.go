package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/postrider/postrider/internal/base/health"
	"github.com/postrider/postrider/internal/base/wait"
)

// checkEvery is how often the topics and partitions are checked while all is well.
const checkEvery = 5 * time.Second

// kafkaWatch finds what the client does not report: missing and recreated topics, silent brokers, and partitions that stand
// still. One goroutine owns it.
type kafkaWatch struct {
	*Member
	missing   int  // topics at the last check
	connected bool // Kafka answered the last check
	standing  map[*Partition]standstill
}

// standstill is a reason why a partition does not advance, and the position at which it was first seen.
type standstill struct {
	kind  string
	at    int64
	since time.Time
}

// watchKafka runs beside the readers. Nothing waits for it: what can be read is read meanwhile. It returns early if the
// client must be replaced.
func (m *Member) watchKafka(ctx context.Context) {
	w := kafkaWatch{Member: m}
	m.topicIDs.replaced = map[string]oldTopic{} // This client knows only the new topics.
	every := min(checkEvery, m.StallAfter/2)
	for n := 1; ctx.Err() == nil; n++ {
		pause := min(every, m.Backoff.Pause(n))
		if w.check(ctx) {
			n, pause = 0, every
		}
		if w.oldTopicsAreDone() {
			return
		}
		wait.For(ctx.Done(), pause)
	}
}

// check returns false if it should be repeated with the pauses of a retry.
func (w *kafkaWatch) check(ctx context.Context) bool {
	topics, missing, err := w.checkTopics(ctx)
	if err != nil {
		if ctx.Err() == nil && !w.connected { // One silent broker can fail a request, so an established consumer needs two failures.
			w.reportKafka(err)
		}
		w.connected = false
		return false
	}
	w.connected = true
	w.Health.Clear(problemKafka)
	if missing < w.missing { // The client would find the topic only after metadataAge.
		w.client.Load().ForceMetadataRefresh()
	}
	w.missing = missing
	w.findRecreated(topics)
	w.findBackfill(ctx)
	w.checkPartitions(ctx)
	return missing == 0
}

func (m *Member) reportKafka(err error) {
	err = m.advertised.explain(err)
	if m.Health.Report(problemKafka, health.Outage(fmt.Errorf("fetch topic metadata from Kafka: %w", err))) {
		m.Log.Error("Kafka unavailable, retrying; check the seed brokers, TLS and SASL in Options.Kafka", "error", err)
	}
}

// checkPartitions makes Ready fail for each partition that has stood still for too long.
func (w *kafkaWatch) checkPartitions(ctx context.Context) {
	owned := w.Owned()
	names := make([]TopicPartition, len(owned))
	for i, p := range owned {
		names[i] = p.At
	}
	// The ends come first, so that a record that arrives in between is not taken for a hidden one.
	ends, endsErr := w.listOffsets(ctx, names, askEnd, 0)
	stable, stableErr := w.listOffsets(ctx, names, askEnd, 1)
	if ctx.Err() != nil {
		return
	}
	before := w.standing
	w.standing = map[*Partition]standstill{}
	for _, p := range owned {
		end, hasEnd := ends[p.At]
		visible, hasStable := stable[p.At]
		now, reason := standstill{since: time.Now()}, error(nil)
		switch finished, full := p.updateEnd(end, visible, hasEnd && hasStable); {
		case !hasEnd || !hasStable:
			now.kind, reason = "unlisted", errors.Join(errors.New("its leader does not report its offsets"), cmp.Or(endsErr, stableErr))
			reason = w.unreadable(p.At, reason)
		case visible < end:
			now.kind, now.at = "transaction", visible
			reason = fmt.Errorf("an open transaction at offset %d hides the later records; postrider doctor names its producer", visible)
		case full && w.PausedAt() == nil && w.IsSource(p.At.Topic):
			now.kind, now.at = "full", finished
			reason = errors.New("waiting events fill its share of Options.MaxBufferedBytes, so no others are read")
		}
		if was := before[p]; was.kind == now.kind && was.at == now.at && reason != nil {
			now = was
		}
		w.standing[p] = now
		if reason == nil || time.Since(now.since) < w.StallAfter {
			w.Health.Clear(problemStalled(p.At))
		} else if w.Health.Report(problemStalled(p.At), reason) {
			p.log.Warn("partition is stalled", "error", reason)
		}
	}
	for p := range before {
		if w.partition(p.At) == nil { // It may have been revoked between the listing and the report.
			w.Health.Clear(problemStalled(p.At))
		}
	}
}

// updateEnd updates the lag where fetches cannot: they bring nothing behind an open transaction, or while the buffer is full.
func (p *Partition) updateEnd(end, stable int64, known bool) (finished int64, full bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if known && (stable < end || p.full) {
		p.end = max(p.end, end)
	}
	return p.backlog.Finished, p.full
}
