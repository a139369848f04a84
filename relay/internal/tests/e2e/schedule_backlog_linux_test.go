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
		if !u.logOnly() {
			t.Skip("does not apply to this layout")
		}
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

		require.NoError(t, relay.cmd.Process.Signal(syscall.SIGSTOP))
		due := time.Now().Add(4 * time.Second)
		u.write("reminder", "k", time.Now(), due)
		require.NoError(t, backlog.Commit())
		time.Sleep(time.Until(due))
		require.NoError(t, relay.cmd.Process.Signal(syscall.SIGCONT))
		u.awaitPublished("k", "reminder")
		u.requireOrder(map[string][]string{"k": {"earlier", "reminder"}})
	})
}
