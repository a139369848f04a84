//go:build unix

package crash

import (
	"net/http"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// A relay whose packets vanish gets no error from the network. It must not look healthy, and must recover unaided.
func TestSilentServerIsReportedAndOutlasted(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, silent := range []string{"database", "kafka"} {
		t.Run(silent, func(t *testing.T) {
			t.Parallel()
			w := sharedWorld(t, postgres, settings{})
			w.start(t)
			r := w.relays[0]
			r.ready(t)
			w.commit(t, len(keys), keys...)
			w.drained(t, time.Minute)

			network, path, status, symptom := r.db, "/readyz", http.StatusServiceUnavailable, regexp.MustCompile("database")
			if silent == "kafka" { // readiness ignores Kafka, so the alert is on the backlog's age
				network, path, status = r.kafka, "/metrics", http.StatusOK
				symptom = regexp.MustCompile(`(?m)^outbox_oldest_pending_age_seconds [1-9]\d`)
			}
			network.hole()
			w.commit(t, len(keys), keys...)
			eventually(t, time.Minute, func() bool {
				got, body, err := r.get(t, path)
				return err == nil && got == status && symptom.MatchString(body)
			}, func() string { return path + " does not show the outage" })

			network.heal()
			w.drained(t, 2*time.Minute)
			r.ready(t)
			sent, err := w.db.count(t.Context(), "SENT")
			require.NoError(t, err)
			require.Equal(t, 2*len(keys), sent)
		})
	}
}
