package run_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The broker holds an event until shutdown has begun. At the relay's last request, it then looks at what is still up.
// With lanes that request leaves the group. Without them, it saves the binding with the event that was drained.
func TestStop_DrainsAndMarksBeforeItLeavesKafkaAndClosesTheRest(t *testing.T) {
	t.Parallel()
	for claim, last := range map[string]kmsg.Key{"lanes": kmsg.LeaveGroup, "single": kmsg.Produce} {
		t.Run(claim, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			broker := r.kafka("")
			r.cfg["relay.claim"] = claim
			look := func() string {
				live, _ := r.get("/livez")
				return fmt.Sprintf("marked=%d http=%d stopped=%d", r.count("SENT"), live, len(r.lines("postrider stopped")))
			}
			end := r.start()
			r.until("the start", func() bool { return slices.Contains(r.notified(), "READY=1") })

			var mu sync.Mutex
			var atLastRequest string
			held, release := make(chan struct{}), make(chan struct{})
			hold := sync.OnceFunc(func() { close(held) })
			orders := broker.TopicInfo("orders").TopicID
			broker.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
				produce, _ := req.(*kmsg.ProduceRequest)
				if produce != nil && slices.ContainsFunc(produce.Topics, func(t kmsg.ProduceRequestTopic) bool { return t.TopicID == orders || t.Topic == "orders" }) {
					hold()
					broker.SleepControl(func() { <-release })
				} else if req.Key() == last.Int16() {
					mu.Lock()
					defer mu.Unlock()
					atLastRequest = look()
				}
				return nil, nil, false
			})
			r.write(1)
			<-held

			ended := make(chan error, 1)
			go func() { ended <- end() }()
			r.until("the service manager is told", func() bool { return slices.Contains(r.notified(), "STOPPING=1") })
			draining := look()
			_, metrics := r.get("/metrics")
			_, status := r.get("/api/v1/status")
			close(release)
			require.NoError(t, <-ended)

			require.Equal(t, "marked=0 http=200 stopped=0", draining)
			require.True(t, strings.Contains(metrics, "outbox_database_up 1"), "the table is closed before the drain has ended")
			require.Regexp(t, `"(in_flight_events|late_records)":1`, status) // On a busy machine, the record is late by now.
			mu.Lock()
			defer mu.Unlock()
			require.Equal(t, "marked=1 http=200 stopped=0", atLastRequest)
			require.Equal(t, "marked=1 http=0 stopped=1", look())
		})
	}
}
