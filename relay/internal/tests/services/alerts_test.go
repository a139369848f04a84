package services

import (
	"crypto/rand"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const (
	// delayedWait is OutboxConsumerDelayed's shortened wait, with time for a scrape and an evaluation.
	delayedWait = 2*time.Minute/speedup + 5*time.Second
	// timeToPage is long enough for an unread record to pass the limit, be sampled and fire that alert.
	timeToPage = maxDelay + maxDelay/2 + delayedWait
)

func TestPrometheus_PagesForConsumersInTroubleAndOnlyThen(t *testing.T) {
	tier.Full(t)
	f := newFleet(t)
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"a retired group", f.retireGroup},
		{"a burst", f.burst},
		{"a rolling deploy", f.deploy},
		{"an idle spell", f.idle},
		{"a killed Python consumer", f.killPython},
		{"a Spring dead letter", f.deadLetterInSpring},
		{"a Go consumer at a gap", f.loseGoOffset},
		{"both forms of histogram", f.queryHistograms},
		{"a mistyped group and first failures", f.makeMistakes},
	} {
		t.Logf("%3.0f s: %s", time.Since(f.began).Seconds(), step.name)
		step.run()
		f.requireHistory()
	}
}

// retireGroup leaves an undeclared group behind with a dead letter. The later steps add to its unread records.
func (f *fleet) retireGroup() {
	retired := f.subscribe("python")
	f.write(retired.failing("constraint", f.alone("OrderCreated"))...)
	f.awaitConsumed(retired)
	require.Len(f.t, retired.deadLetters(), 1)
	f.stop(retired.replica)
}

// burst must take less than maxDelay even on a busy machine, or the alert would be right to fire.
func (f *fleet) burst() {
	f.load(300)
	f.awaitConsumed(f.declared()...)
}

// deploy replaces every consumer and a relay while events arrive.
func (f *fleet) deploy() {
	for _, s := range f.declared() {
		old := s.replica
		before, _ := s.members()
		f.launchReplica(s)
		s.await("the new replica to join", func() bool {
			f.load(1)
			n, stable := s.members()
			return stable && n > before
		})
		f.stop(old)
	}
	f.startRelay()
	f.stop(f.relays[0])
	f.load(partitions)
	f.awaitConsumed(f.declared()...)
}

// idle leaves a transaction marker at the end of each partition, and a reminder in the table. Neither is waiting work.
func (f *fleet) idle() {
	f.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, next_retry_at)
		VALUES ('reminder', 'Order', '` + keyOn(0) + `', 'OrderViewed', '{}', now() + interval '1 day')`)
	f.throughout(timeToPage, f.requireHistory)
	f.awaitSeries(`outbox_scheduled_count == 1`)
	f.awaitSeries(`count(outbox_consumer_delay_seconds == 0) == 6`)
	f.awaitPanels("Group checked", "Consumer working", "Applied")
}

func (f *fleet) killPython() {
	f.python.replica.end(syscall.SIGKILL)
	f.discover()
	f.load(partitions)
	f.awaitAlert("OutboxConsumerDelayed", f.python.name)
	f.awaitPanels("Oldest unread record")

	f.launchReplica(f.python)
	f.awaitResolved()
	require.Equal(f.t, f.written, f.python.count("ledger"))
}

func (f *fleet) deadLetterInSpring() {
	f.write(f.spring.failing("constraint", f.event("OrderCreated", keyOn(0)))...)
	f.awaitAlert("OutboxConsumerDeadLetters", f.spring.name)
	f.awaitAlert("InboxKeysBlocked", f.spring.name)
	f.awaitPanels("Open dead letters")

	f.spring.heal()
	f.postrider("deadletters", "replay", "--group", f.spring.name, "--all", "--yes")
	f.spring.awaitBooked(f.written)
	f.awaitResolved()
}

// loseGoOffset deletes records that the Go group has not read. Its partitions then wait, while its service stays up.
func (f *fleet) loseGoOffset() {
	f.stop(f.golang.replica)
	f.load(partitions)
	f.awaitConsumed(f.python, f.spring)
	start := kadm.Offsets{}
	for _, r := range f.records(f.name) {
		start.Add(kadm.NewOffsetFromRecord(r))
	}
	deleted, err := f.admin.DeleteRecords(f.t.Context(), start)
	require.NoError(f.t, err)
	require.NoError(f.t, deleted.Error())
	f.launchReplica(f.golang)
	f.golang.replica.awaitLog("the partition waits")
	f.awaitAlert("InboxDown", f.golang.name)

	// The relays see the delay too, which must not page again.
	delay := fmt.Sprintf("max(outbox_consumer_delay_seconds{group=%q})", f.golang.name)
	f.load(100)
	f.awaitSeries(fmt.Sprint(delay, " > ", maxDelay.Seconds()))
	f.throughout(delayedWait, f.requireHistory)

	f.golang.postrider("inbox", "resume", "--group", f.golang.name, "--yes")
	f.awaitSeries(delay + " == 0")
	f.awaitResolved()
	f.awaitPanels("Consumer working")
}

func (f *fleet) queryHistograms() {
	require.NotEmpty(f.t, f.classic.query("outbox_produce_latency_seconds_bucket"))
	require.Empty(f.t, f.native.query("outbox_produce_latency_seconds_bucket"))
	f.awaitPanels("Commit to acknowledgement (p99)", "Produce latency (p99)", "Handler duration (p99)")
	for _, p := range f.monitors() {
		latency, found := strings.CutSuffix(p.rule("OutboxKafkaSlow"), "> 1")
		require.True(f.t, found)
		require.Len(f.t, p.query(latency+"> 0"), 1)
	}
}

// makeMistakes declares a group that does not exist. It also causes one duplicate and one failure, whose series begin at 1.
func (f *fleet) makeMistakes() {
	f.startRelay(f.name + "_mistyped")
	f.produce(f.expected[0], 0)
	oversize := f.event("OrderCreated", keyOn(1))
	noise := make([]byte, 2<<20) // Compression must not make it fit.
	_, _ = rand.Read(noise)
	oversize.payload = fmt.Sprintf(`"%x"`, noise)
	f.write(oversize)
	f.awaitAlert("OutboxDeadEvents", "")
	f.awaitPanels("Failures since start", "Failures and duplicates since start", "Blocked keys")
	f.awaitAlert("OutboxConsumerUnchecked", f.name+"_mistyped")
}
