//go:build synctests

package sim

import (
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// slowness describes a cluster that works, but slowly. The zero value is a fast one.
type slowness struct {
	slowFrom  time.Duration // since the start of the run
	byteQuota int           // producer_byte_rate
	throttle  time.Duration // imposed with every response, as under a request quota
	roundTrip time.Duration
	handshake time.Duration
	bandwidth int // bytes per second, for all connections together
	slowKey   kmsg.Key
	slowBy    time.Duration // of responses to slowKey
}

// drawThrottling puts some scenarios under a quota until their faults end.
func (s *scenario) drawThrottling() {
	d := s.draw("throttling")
	if s.story != noStory || s.atLeastOnce || !d.sometimes(0.2) {
		return
	}
	if s.slowFrom = d.upTo(s.span / 2); d.sometimes(0.5) {
		s.byteQuota = d.pick(200, 1000)
	} else {
		s.throttle = d.upTo(time.Second)
	}
}

// traffic is what the relays have sent.
type traffic struct {
	mu       sync.Mutex
	produced map[string][]sample // by broker
	busy     time.Time           // until when the link is occupied
	largest  int                 // Produce request, in bytes
}

type sample struct {
	at    time.Time
	bytes int
}

// charge returns the throttle for a Produce request as Kafka computes it by default: the time needed to work off the
// excess over the quota in the last 10 to 11 seconds.
func (t *traffic) charge(broker string, bytes, quota int) time.Duration {
	if t.produced == nil {
		t.produced = map[string][]sample{}
	}
	samples := slices.DeleteFunc(append(t.produced[broker], sample{time.Now(), bytes}),
		func(s sample) bool { return time.Since(s.at) >= 11*time.Second })
	t.produced[broker] = samples
	total := 0
	for _, s := range samples {
		total += s.bytes
	}
	return time.Duration(total)*time.Second/time.Duration(quota) - max(10*time.Second, time.Since(samples[0].at))
}

func (w *world) isSlow() bool { return w.now() >= w.slowFrom && !w.isOver() }

// slowDown applies the scenario's slowness to a request.
func (w *world) slowDown(q *question, broker string, request []byte) {
	if !w.isSlow() {
		return
	}
	t := &w.traffic
	t.mu.Lock()
	defer t.mu.Unlock()
	q.version, q.throttle = int16(binary.BigEndian.Uint16(request[6:])), w.throttle
	q.fate.late += w.roundTrip
	if kmsg.Key(q.key) == w.slowKey {
		q.fate.late += w.slowBy
	}
	if kmsg.Key(q.key) != kmsg.Produce {
		return
	}
	t.largest = max(t.largest, len(request))
	if w.bandwidth > 0 {
		wait := max(time.Until(t.busy), 0) + time.Duration(len(request))*time.Second/time.Duration(w.bandwidth)
		t.busy = time.Now().Add(wait)
		q.fate.wait += wait
	}
	if w.byteQuota > 0 {
		q.throttle = max(q.throttle, min(t.charge(broker, len(request), w.byteQuota), w.span-w.now()))
	}
}

// throttled writes the request's throttle into its response.
func (q question) throttled(frame []byte) []byte {
	if q.throttle <= 0 || kmsg.Key(q.key) == kmsg.ApiVersions {
		return frame
	}
	resp := kmsg.ResponseForKey(q.key)
	resp.SetVersion(q.version)
	header := 8
	if resp.IsFlexible() {
		header++
	}
	settable, ok := resp.(kmsg.SetThrottleResponse)
	if !ok || resp.ReadFrom(frame[header:]) != nil {
		return frame
	}
	settable.SetThrottle(int32(q.throttle.Milliseconds()))
	frame = resp.AppendTo(slices.Clone(frame[:header]))
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	return frame
}
