package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
)

// shanghai is the wall time of a service east of UTC.
func shanghai() time.Time { return time.Now().Add(8 * time.Hour).Truncate(time.Second) }

func TestSchedule_ReminderWithALocalCreationTimeHoldsBackNothing(t *testing.T) {
	eachUserTable(t, eachReader, func(t *testing.T, u userTable) {
		write := func(id string) { u.exec(u.insertion(id, "k", rowValues{"created_at": wallTime(shanghai())})) }
		u.drain()
		write("placed")
		u.write("reminder", "k", shanghai(), time.Now().Add(30*time.Minute))
		write("paid")
		u.drain()
		u.requireOrder(map[string][]string{"k": {"placed", "paid"}})
		u.requireStates("reminder=NEW", "--status=SCHEDULED")
		require.Contains(t, u.ok("events", "retry", "--status=AHEAD", "--yes"), "0 retried")
		_, findings, _ := u.diagnose()
		require.NotContains(t, findings, "events.dated-ahead")

		relay, due := u.startRelay(), time.Now().Add(3*time.Second).Truncate(time.Second)
		u.write("soon", "other", shanghai(), due)
		u.awaitPublished("other", "soon")
		require.False(t, time.Now().Before(due), "it was published early")
		u.ok("events", "retry", "reminder")
		write("shipped")
		u.awaitPublished("k", "shipped")
		require.Zero(t, relay.stop())
		u.requireOrder(map[string][]string{"k": {"placed", "paid", "reminder", "shipped"}, "other": {"soon"}})
		if u.kind != "claimed rows" {
			u.ok("verify", "--until", shanghai().Add(time.Hour).Format(time.RFC3339))
		}
	})
}

func TestSchedule_DueTimeBeforeTheCreationTimeBlocksWithinTheMargin(t *testing.T) {
	for margin, before := range map[string]time.Duration{"1m": time.Minute, "never": 7 * time.Hour} {
		t.Run(margin, func(t *testing.T) {
			eachUserTable(t, eachReader[:4], func(_ *testing.T, u userTable) {
				u.set("outbox.schedule_margin", margin)
				created := shanghai()
				u.write("e1", "k", created, created.Add(-before))
				u.writeNow("e2", "k")
				u.writeNow("unhindered", "other")
				u.drain()
				u.requireOrder(map[string][]string{"other": {"unhindered"}})
			})
		})
	}
}

func TestSchedule_RoundedCurrentTimeKeepsItsPlaceBesideALocalCreationTime(t *testing.T) {
	eachUserTable(t, eachReader, func(t *testing.T, u userTable) {
		relay, want := u.startRelay(), map[string][]string{}
		for n := range 4 {
			key, created := fmt.Sprint("k", n), shanghai()
			u.write(key+" rounded up", key, created, time.Now().Truncate(time.Second).Add(time.Second))
			u.write(key+" rounded down", key, created, time.Now().Truncate(time.Second))
			u.await(key, func() bool { return len(u.published()[key]) == 2 })
			want[key] = []string{key + " rounded up", key + " rounded down"}
		}
		require.Zero(t, relay.stop())
		u.requireOrder(want)
	})
}

func TestSchedule_PastDueTimesKeepTheirOrderAndAreNotParked(t *testing.T) {
	eachUserTable(t, eachReader, func(t *testing.T, u userTable) {
		u.drain()
		u.write("e1", "k", shanghai(), time.Now().Add(-2*time.Second))
		u.write("e2", "k", time.Now(), time.Unix(86_400, 0))
		u.writeNow("e3", "k")
		u.drain()
		u.requireOrder(map[string][]string{"k": {"e1", "e2", "e3"}})
		if u.logOnly() {
			require.Empty(t, u.column("SELECT id FROM "+u.table+"_parked"))
		}
	})
}

func TestSchedule_GoWriterInASessionEastOfUTC(t *testing.T) {
	t.Parallel()
	for _, clock := range []string{"NOW()", "UTC_TIMESTAMP()"} {
		t.Run(strings.TrimSuffix(clock, "()"), func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onMySQL)
			r.articleTable()
			r.set("outbox.time_zone", "UTC")
			options := outbox.ArticleMySQL()
			options.TimeZone, options.Set["created_at"], options.Set["updated_at"] = time.UTC, clock, clock
			writer := outbox.New(outbox.MySQL, options)
			tx, err := r.db.Begin()
			require.NoError(t, err)
			defer tx.Rollback()
			_, err = tx.Exec("SET time_zone = '+08:00'")
			require.NoError(t, err)
			for _, e := range []outbox.Event{{ID: "placed"}, {ID: "reminder", NotBefore: time.Now().Add(30 * time.Minute)}, {ID: "paid"}} {
				e.AggregateType, e.AggregateID, e.Type, e.Topic, e.Payload = "Order", "k", "T", r.name, []byte("{}")
				require.NoError(t, writer.Write(t.Context(), tx, e))
			}
			require.NoError(t, tx.Commit())
			r.drainLog()
			require.Equal(t, []string{"placed", "paid"}, r.published()["k"])

			tx, err = r.db.Begin()
			require.NoError(t, err)
			defer tx.Rollback()
			canceled, err := writer.Cancel(t.Context(), tx, "reminder")
			require.NoError(t, err)
			require.Equal(t, clock != "NOW()", canceled)
		})
	}
}
