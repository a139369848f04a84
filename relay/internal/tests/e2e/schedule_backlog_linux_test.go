package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The relay has caught up once, and then stalls. Its stream is quiet at first, and its batches are never full by count.
func TestSchedule_ReminderWaitsForEarlierEventsThatAreStillInTheLog(t *testing.T) {
	eachUserTable(t, eachReader[3:], func(t *testing.T, u userTable) {
		u.skipUnlessLogOnly()
		u.stallUntilAReminderIsDue()
		u.awaitPublished("k", "reminder")
		u.requireOrder(map[string][]string{"k": {"earlier", "reminder"}})
	})
}

// There is no bookmark just after the first start, or for longer if writing it fails. A constraint prolongs that state.
func TestSchedule_ReminderWaitsForTheFirstBookmark(t *testing.T) {
	eachUserTable(t, eachReader[3:], func(t *testing.T, u userTable) {
		u.skipUnlessLogOnly()
		u.result("schema", "apply")
		alter := "ALTER TABLE " + u.table + "_parked_state "
		u.exec(alter + "ADD CONSTRAINT no_bookmark CHECK (id <> 2)")
		u.stallUntilAReminderIsDue()
		u.awaitPublished("k", "earlier")
		u.exec(alter + "DROP CONSTRAINT no_bookmark")
		u.awaitPublished("k", "reminder")
		u.requireOrder(map[string][]string{"k": {"earlier", "reminder"}})
	})
}

// stallUntilAReminderIsDue leaves a relay with a log that holds a due reminder, a backlog, and then an earlier event of its key.
func (u userTable) stallUntilAReminderIsDue() {
	t := u.t
	u.set("relay.batch_bytes", "1KiB")
	u.set("outbox.schedule_margin", "1s")
	relay := u.startRelay()
	backlog, err := u.db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	for n := range 120 {
		_, err = backlog.ExecContext(t.Context(), u.insertion(fmt.Sprint("filler", n), "probe", rowValues{"payload": `'"` + strings.Repeat("x", 1000) + `"'`}))
		require.NoError(t, err)
	}
	_, err = backlog.ExecContext(t.Context(), u.insertion("earlier", "k", nil))
	require.NoError(t, err)

	require.NoError(t, relay.Signal(syscall.SIGSTOP))
	due := time.Now().Add(4 * time.Second)
	u.write("reminder", "k", time.Now(), due)
	require.NoError(t, backlog.Commit())
	time.Sleep(time.Until(due))
	require.NoError(t, relay.Signal(syscall.SIGCONT))
}
