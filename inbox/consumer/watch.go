package consumer

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// lookEvery is how often the topics and partitions are looked at while all is well.
const lookEvery = 5 * time.Second

func problemStalled(at topicPartition) string { return "partition " + at.String() }

// kafkaWatch finds what the client does not report: missing and recreated topics, silent brokers, and partitions that stand
// still. One goroutine owns it.
type kafkaWatch struct {
	*Consumer
	missing   int  // topics at the last look
	connected bool // Kafka answered the last look
	standing  map[*partition]standstill
}

// standstill is a reason why a partition does not advance, and the position at which it was first seen.
type standstill struct {
	kind  string
	at    int64
	since time.Time
}

// watchKafka runs beside the readers. Nothing waits for it: what can be read is read meanwhile. It returns early if the
// client must be replaced.
func (c *Consumer) watchKafka(ctx context.Context) {
	w := kafkaWatch{Consumer: c}
	c.topicIDs.replaced = map[string]oldTopic{} // This client knows only the new topics.
	every := min(lookEvery, c.o.stallAfter()/2)
	for n := 1; ctx.Err() == nil; n++ {
		pause := min(every, c.o.Retry.pause(n))
		if w.look(ctx) {
			n, pause = 0, every
		}
		if w.oldTopicsAreDone() {
			return
		}
		c.settleDatabase()
		sleep(ctx, pause)
	}
}

// look returns false if it should be repeated with the pauses of a retry.
func (w *kafkaWatch) look(ctx context.Context) bool {
	topics, missing, err := w.lookAtTopics(ctx)
	if err != nil {
		// One silent broker can fail a request, so an established consumer needs two failures.
		if ctx.Err() == nil && !w.connected && w.problem(problemKafka, fmt.Errorf("fetch topic metadata from Kafka: %w", err)) {
			w.o.Logger.Error("Kafka unavailable, retrying; check the seed brokers, TLS and SASL in Options.Kafka", "group", w.o.Group, "error", err)
		}
		w.connected = false
		return false
	}
	w.connected = true
	w.solve(problemKafka)
	if missing < w.missing { // The client would find the topic only after metadataAge.
		w.client.Load().ForceMetadataRefresh()
	}
	w.missing = missing
	w.findRecreated(topics)
	w.lookAtPartitions(ctx)
	return missing == 0
}

// lookAtPartitions makes Ready fail for each partition that has stood still for too long.
func (w *kafkaWatch) lookAtPartitions(ctx context.Context) {
	owned := w.owned()
	ends, stable, listErr := w.listEnds(ctx, owned)
	if ctx.Err() != nil {
		return
	}
	before := w.standing
	w.standing = map[*partition]standstill{}
	for _, p := range owned {
		end, hasEnd := ends[p.at]
		visible, hasStable := stable[p.at]
		now, reason := standstill{since: time.Now()}, error(nil)
		switch finished, full := p.noteEnd(end, visible, hasEnd && hasStable); {
		case !hasEnd || !hasStable:
			now.kind, reason = "unlisted", errors.Join(errors.New("its leader does not report its offsets"), listErr)
		case visible < end:
			now.kind, now.at = "transaction", visible
			reason = fmt.Errorf("an open transaction at offset %d hides the later records; postrider doctor names its producer", visible)
		case full && p.source.kind == origin:
			now.kind, now.at = "full", finished
			reason = errors.New("waiting events fill its share of Options.MaxBufferedBytes, so no others are read")
		}
		if was := before[p]; was.kind == now.kind && was.at == now.at && reason != nil {
			now = was
		}
		w.standing[p] = now
		if reason == nil || time.Since(now.since) < w.o.stallAfter() {
			w.solve(problemStalled(p.at))
		} else if w.problem(problemStalled(p.at), reason) {
			p.log.Warn("partition is stalled", "error", reason)
		}
	}
	for p := range before {
		if w.partition(p.at) == nil { // It may have been revoked between the listing and the report.
			w.solve(problemStalled(p.at))
		}
	}
}

// listEnds returns the partitions' high watermarks and last stable offsets. The ends come first, so that a record that arrives
// in between is not taken for a hidden one.
func (c *Consumer) listEnds(ctx context.Context, owned []*partition) (ends, stable map[topicPartition]int64, err error) {
	if len(owned) == 0 {
		return nil, nil, nil
	}
	list := func(isolation int8) map[topicPartition]int64 {
		ctx, cancel := context.WithTimeout(ctx, boundsTimeout)
		defer cancel()
		offsets, failed := c.listOffsets(ctx, byTopic(owned), askEnd, isolation)
		if err == nil {
			err = failed
		}
		return offsets
	}
	ends = list(0)
	stable = list(1)
	return ends, stable, err
}

// noteEnd updates the lag where fetches cannot: they bring nothing behind an open transaction, or while the buffer is full.
func (p *partition) noteEnd(end, stable int64, known bool) (finished int64, full bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if known && (stable < end || p.paused) {
		p.end = max(p.end, end)
	}
	return p.finished, p.paused
}
