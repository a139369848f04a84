package e2e

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/retention/capacity"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

type capacityPlan struct {
	TableBytes float64 `json:"table_bytes"`
	Input      capacity.Input
	Sample     capacity.Sample
}

func (r *rig) capacityPlan(flags ...string) (p capacityPlan) {
	require.NoError(r.t, json.Unmarshal([]byte(r.ok(append([]string{"plan", "-o", "json"}, flags...)...)), &p))
	return p
}

// fillAndMeasure writes and marks n events in batches of 100, an hour old, and returns the table's size on disk.
func (r *rig) fillAndMeasure(n, size int) (bytes float64) {
	payload := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(payload)
	param, padding, created := "?", "", time.Now().UTC().Add(-time.Hour).Format(time.DateTime)
	measure := "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size"
	analyze := "ANALYZE outbox_events"
	if r.isPostgres() {
		param, created, measure = "$1::bytea", created+"Z", "SELECT pg_total_relation_size('outbox_events')"
	} else if r.server != onSQLite {
		padding, analyze = ", padding = ''", "ANALYZE TABLE outbox_events"
		measure = "SELECT data_length + index_length FROM information_schema.tables WHERE table_schema = DATABASE() AND table_name = 'outbox_events'"
	}
	eventID := func(i int) string { return fmt.Sprintf("'0198c0de-0000-7000-8000-%012d'", i) }
	for first := 0; first < n; first += 100 {
		var ids []string
		for i := first; i < min(n, first+100); i++ {
			ids = append(ids, "SELECT "+eventID(i)+" AS e")
		}
		r.exec("INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, created_at, payload) SELECT e, 'Order', 'order-123456', 'OrderCreated', '"+
			created+"', "+param+" FROM ("+strings.Join(ids, " UNION ALL ")+") ids", payload)
		r.exec("UPDATE outbox_events SET status = 'SENT', sent_at = updated_at, kafka_topic = 'order.events', kafka_partition = 3, kafka_offset = id" +
			padding + " WHERE event_id BETWEEN " + eventID(first) + " AND " + eventID(first+99))
	}
	r.exec(analyze)
	require.NoError(r.t, r.db.QueryRow(measure).Scan(&bytes))
	return bytes
}

func TestPlanEstimateMatchesMeasuredTables(t *testing.T) {
	t.Parallel()
	for _, size := range tier.Pick([]int{1000}, []int{100, 250, 1000, 1500, 2500, 5000, 20000}) {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			eachDatabase(t, []string{onPostgres, onSQLite}, func(t *testing.T, r *rig) {
				r.ok("schema", "apply", "--payload=bytes")
				n := tier.Pick(4_000_000, 20_000_000) / (size + 400) // InnoDB grows a megabyte at a time
				measured := r.fillAndMeasure(n, size)
				r.exec("UPDATE outbox_events SET status = 'DEAD', created_at = '2020-01-01 00:00:00' WHERE id = 1")
				live := r.capacityPlan("--retention", "4000s") // the newest nine tenths span an hour
				require.EqualValues(t, size, live.Input.Size)
				require.InEpsilon(t, float64(n)/4000, live.Input.Rate, 0.1)

				r.env = []string{}
				offline := r.capacityPlan("--database", r.server, "--rate", fmt.Sprint(n, "/h"), "--size", fmt.Sprint(size), "--retention", "1h")
				t.Logf("%s, %d B: measured %.0f B a row, estimate ÷ measured = %.2f", r.server, size, measured/float64(n), offline.TableBytes/measured)
				require.InEpsilon(t, measured, offline.TableBytes, 0.25)
				require.InEpsilon(t, measured, live.TableBytes, 0.25)
			})
		})
	}
}

func TestPlanSamplesLargeTables(t *testing.T) {
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		r.ownTable()
		_, stderr, code := r.run("plan")
		require.Equal(t, 2, code)
		require.Contains(t, stderr, "no rows")
		r.insert(130_000, 10)
		r.fillAndMeasure(0, 0)
		sample := r.capacityPlan().Sample
		require.EqualValues(t, 100_000, sample.Rows)
		if r.server != onSQLite {
			require.InEpsilon(t, 130_000, sample.TableRows, 0.2)
		}
	})
}
