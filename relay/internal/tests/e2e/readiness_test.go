package e2e

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReadiness_StartedFailsUntilKafkaHasAnsweredOnce(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*rig){
		"lanes":  func(*rig) {},
		"single": func(r *rig) { r.set("relay.claim", "single") },
		"list":   func(r *rig) { r.discoverTenants(); r.addTenant("a") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onPostgres)
			prepare(r)
			r.ownTable()
			kafka := r.proxyKafka()
			kafka.Down()
			p := r.start("run")
			passes := func(path string) bool { status, _ := p.get(path); return status == http.StatusOK }
			r.await("the released meaning, without Kafka", func() bool {
				_, body := p.get("/readyz?started")
				return strings.Contains(body, "started failed: waiting for Kafka") && passes("/readyz")
			})
			require.False(t, passes("/readyz?started"))

			kafka.Up()
			r.await("the start", func() bool { return passes("/readyz?started") })
			kafka.Down()
			p.awaitMetric(`outbox_kafka_up(\{.*\})? 0`)
			require.True(t, passes("/readyz?started"))
			p.Kill()
		})
	}
}
