package run_test

import (
	"crypto/rand"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// The events behind such a record fail too, with an error that says nothing of the cause.
func TestStatus_NamesTheRequestLimitWhileEventsWaitBehindALargeRecord(t *testing.T) {
	t.Parallel()
	for _, delivery := range []string{"at-least-once", "exactly-once"} {
		t.Run(delivery, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			var closes atomic.Int32
			k := kafkatest.Cluster(t, kfake.SeedTopics(1, "orders"), kafkatest.RequestLimit(t, 200_000, &closes))
			r.cfg["kafka.bootstrap.servers"], r.cfg["kafka.retry.backoff.ms"], r.cfg["kafka.retry.backoff.max.ms"] = k.ListenAddrs()[0], "10", "50"
			r.cfg["relay.claim"], r.cfg["relay.delivery"], r.cfg["relay.flows"], r.cfg["relay.shutdown_timeout"] = "lanes", delivery, "1", "1s"

			write := func(size int) {
				payload := make([]byte, size)
				_, _ = rand.Read(payload) // It never fails, and random bytes do not compress.
				r.writeOrder(outbox.NewID(), payload, 1)
			}
			write(250_000)
			end := r.start()
			defer func() { _ = end() }() // The relay may report the record that it could not send.

			// The relay first lowers its limit, and takes three more closes to conclude that this does not help.
			r.until("the broker keeps closing the connection", func() bool { return closes.Load() > 8 })
			write(10)
			require.EventuallyWithT(t, func(c *assert.CollectT) {
				_, body := r.get("/api/v1/status")
				require.Regexp(c, `"kafka_trouble":"[^"]*PARTITION_BUSY[^"]*kafka\.max\.request\.size`, body)
			}, patience, 20*time.Millisecond)
			require.Zero(t, r.count("DEAD"))
		})
	}
}
