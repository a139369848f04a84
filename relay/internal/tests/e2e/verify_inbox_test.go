package e2e

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/ops/verify"
)

// inboxTotals verifies the rig's group, in the database that the commands are given.
func (r *rig) inboxTotals(wantCode int) verify.InboxTotals {
	r.t.Helper()
	return r.verifyReport(wantCode, "--inbox", r.name+"=env:POSTRIDER_DATABASE_URL").Inbox.Totals
}

func (r *rig) awaitPositions() {
	r.t.Helper()
	r.await("the positions to pass every event", func() bool {
		return r.count("kafka_offset IS NULL OR NOT EXISTS (SELECT 1 FROM inbox_watermarks WHERE stream = 'position "+r.name+"' AND version > kafka_offset AND "+
			"substr(record_key, 34) = CAST(kafka_partition AS CHAR(1)))") == 0
	})
}

func TestVerifyInbox_FollowsAConsumer(t *testing.T) {
	t.Parallel()
	follow := func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(6, 2) // The handler rejects e1, which parks e3 and e5.
		r.drainLog()
		c := r.consumeFrom(r)
		c.awaitParked(3)
		r.awaitPositions()
		require.Equal(t, verify.InboxTotals{Applied: 3, Dead: 3}, r.inboxTotals(3))

		c.stop()
		r.ok("deadletters", "discard", "e1", "--group", r.name, "--reason", "test", "--yes")
		r.replayDeadLetters()
		require.Equal(t, verify.InboxTotals{Applied: 3, Waiting: 3}, r.inboxTotals(3))
		r.exec("DROP TABLE effects")
		c = r.consumeFrom(r)
		r.awaitEffects(idHistory{"k1": {"e3", "e5"}})
		require.Equal(t, verify.InboxTotals{Applied: 5, Discarded: 1}, r.inboxTotals(0))

		c.stop()
		r.exec("DELETE FROM inbox_events WHERE event_id = 'e6'")
		require.Equal(t, verify.InboxTotals{Applied: 4, Discarded: 1, Missing: 1}, r.inboxTotals(3))
		r.exec("UPDATE inbox_watermarks SET version = 0") // A restore takes the positions back too, while Kafka's offsets stay.
		require.Equal(t, verify.InboxTotals{Applied: 4, Discarded: 1, Unread: 1}, r.inboxTotals(3))
	}
	eachDatabase(t, []string{onPostgres, onMySQL, onMariaDB, onSQLite}, follow)
	t.Run("pooler", func(t *testing.T) {
		t.Parallel()
		r := newRig(t, onPostgres)
		r.usePooler()
		follow(t, r)
	})
}

func TestVerifyInbox_MissesNothingUnderLiveTraffic(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	r.written, r.commitInterval = 1, 10*time.Millisecond
	r.insert(30, 10)
	relay := r.start("run")
	defer relay.stop()
	r.consumeFrom(r)
	r.awaitPositions()
	var writer sync.WaitGroup
	done := make(chan struct{})
	defer writer.Wait()
	defer close(done)
	writer.Go(func() {
		for n := 0; ; n++ {
			select {
			case <-done:
				return
			case <-time.After(2 * time.Millisecond):
			}
			_, err := r.db.Exec(fmt.Sprintf("INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload) VALUES ('live%d', 'Order', 'k%d', 'OrderCreated', '{}')", n, n%10))
			assert.NoError(t, err)
		}
	})
	for range 8 {
		out, said, code := r.run("verify", "--inbox", r.name+"="+r.url)
		require.True(t, slices.Contains([]int{0, 3}, code), said)
		require.Regexp(t, `applied, 0 discarded, 0 dead, 0 waiting, \d+ unread, 0 missing$`, strings.TrimSpace(out))
	}
}

func TestVerifyInbox_FindsTheRecordsOfRowsWithoutReceipts(t *testing.T) {
	eachUserTable(t, []string{"log-only/postgres", "companion/mysql"}, func(t *testing.T, u userTable) {
		inbox := newRig(t, onSQLite)
		inbox.ownTable()
		u.writeNow("a1", "a")
		u.writeNow("a2", "a")
		u.drainLog()
		c := inbox.consumeFrom(u.rig)
		inbox.awaitEffects(idHistory{"a": {"a1", "a2"}})
		c.stop()
		flag := "--inbox=" + u.name + "=" + inbox.url
		require.Equal(t, verify.InboxTotals{Applied: 2}, u.verifyReport(0, flag).Inbox.Totals)

		inbox.exec("DELETE FROM inbox_events WHERE event_id = 'a2'")
		u.writeNow("a3", "a")
		u.drainLog()
		require.Equal(t, verify.InboxTotals{Applied: 1, Missing: 1, Unread: 1}, u.verifyReport(3, flag).Inbox.Totals)
	})
}
