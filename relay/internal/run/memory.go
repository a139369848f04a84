package run

import (
	"context"
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// What the collector is told, in bytes.
const (
	// heapGoal is the size up to which the heap may grow before it is collected. Go's own goal is twice what is alive,
	// which is next to nothing in a relay: at the rate of a drain it would collect a hundred times a second.
	heapGoal = 112 << 20
	// usuallyAlive is what a drain keeps alive. A heap that is smaller is about to grow when there is work, and the
	// collector hears of it a moment later.
	usuallyAlive = heapGoal / 3
)

// retuneEvery is shorter than the time between collections in a drain, so that the heap does not outgrow its goal as one begins.
const retuneEvery = 200 * time.Millisecond

// tuneMemory lets the garbage collector rest while the heap is small: it would take a quarter of the relay's time
// otherwise. In a container it works harder before the limit is reached. Nothing is done if GOGC or GOMEMLIMIT is set.
// It returns when ctx ends, with everything as it was.
func tuneMemory(ctx context.Context, containerLimit func() (uint64, error), percentFor func(alive uint64) int) {
	if os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	if limit, err := containerLimit(); err == nil && limit < math.MaxInt64 { // there is an error if there is no limit
		defer debug.SetMemoryLimit(debug.SetMemoryLimit(int64(limit) / 4 * 3)) // the rest is for code and socket buffers
	}
	before := debug.SetGCPercent(percentFor(0))
	defer func() { debug.SetGCPercent(before) }()
	alive := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	tick := time.NewTicker(retuneEvery)
	defer tick.Stop()
	for last := percentFor(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		metrics.Read(alive)
		if now := percentFor(alive[0].Value.Uint64()); now != last { // it stops the world for a moment
			debug.SetGCPercent(now)
			last = now
		}
	}
}

// percentFor is GOGC for a heap of which so many bytes are alive.
func percentFor(alive uint64) int {
	return max(50, int(100*heapGoal/max(alive, usuallyAlive))-100)
}

// sharedPercentFor is percentFor with many outboxes. They keep more alive, and the collector would take a third of a
// drain's time, so the heap may double up to sharedHeapGoal.
func sharedPercentFor(alive uint64) int {
	const sharedHeapGoal = 224 << 20
	return max(percentFor(alive), min(100, int(100*sharedHeapGoal/max(alive, usuallyAlive))-100))
}
