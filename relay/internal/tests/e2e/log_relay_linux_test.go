package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func TestLogRelay_ExactlyOnceThroughKillsAndFreezes(t *testing.T) {
	eachLogRelay(t, nil, func(t *testing.T, r *rig) {
		random := rand.New(rand.NewPCG(tier.Seed(t), 0))
		r.ownTable()
		r.limitRecords("20000")
		r.set("relay.session_timeout", "6s")
		r.set("relay.batch", "20") // many commits, most of them inside a database transaction
		r.set("relay.snapshot", "initial")
		const keys = 40
		want := idHistory(r.insert(3000, keys))
		first := r.start("run")
		first.awaitLog("no stored log position")
		first.Kill()

		leads := func(p *process) bool {
			want.add(r.insert(1+random.IntN(20), keys))
			_, body := p.get("/metrics")
			return strings.Contains(body, `outbox_source_state{state="tailing"} 1`)
		}
		leader, standby := r.start("run"), r.start("run")
		for round, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGSTOP, syscall.SIGTERM, syscall.SIGSTOP, syscall.SIGKILL, syscall.SIGSTOP} {
			r.await("one leader", func() bool {
				leader, standby = standby, leader
				return leads(leader) && !leads(standby)
			})
			want.add(r.insertOversized(fmt.Sprint("k", round)))
			want.add(r.insert(1000, keys))
			for range 1 + random.IntN(30) { // the signal lands somewhere in that backlog
				want.add(r.insert(5, keys))
			}
			require.NoError(t, leader.Signal(signal))
			r.await("the takeover", func() bool { return leads(standby) })
			want.add(r.insert(500, keys))
			if signal == syscall.SIGSTOP {
				require.NoError(t, leader.Signal(syscall.SIGCONT))
			} else {
				leader.wait()
				leader = r.start("run")
			}
		}
		require.Zero(t, leader.stop())
		require.Zero(t, standby.stop())
		r.set("relay.batch", "3000")
		r.ok("run", "--until-drained")
		require.Less(t, len(r.published()["k0"]), len(want["k0"]))
		r.limitRecords("1000000")
		r.ok("events", "retry", "--status", "DEAD", "--yes")
		r.ok("run", "--until-drained")
		require.EqualValues(t, want, r.published())
	})
}

func TestLogRelay_MillionEventTransactionFitsIn256MiB(t *testing.T) {
	transactionFitsIn256MiB(t, nil, 1000, 200)
}

// The payloads alone are 300 MB, but few events are quick to publish.
func TestLogRelay_LargeTransactionFitsIn256MiB(t *testing.T) {
	transactionFitsIn256MiB(t, []string{onPostgres}, 100, 30_000)
}

// transactionFitsIn256MiB commits n events for each of n keys in one transaction, and checks the relay's peak memory.
func transactionFitsIn256MiB(t *testing.T, always []string, n, payloadBytes int) {
	if tier.Race() {
		t.Skip("the race detector multiplies memory use")
	}
	eachLogRelay(t, always, func(t *testing.T, r *rig) {
		r.exec("CREATE TABLE outboxevent (id int PRIMARY KEY, aggregatetype text, aggregateid text, type text, payload text)")
		r.set("outbox.preset", "debezium")
		r.set("outbox.table", "outboxevent")
		p := r.start("run")
		p.awaitLog(readingLog)
		r.exec(fmt.Sprintf(`INSERT INTO outboxevent WITH RECURSIVE s(n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM s WHERE n < %d)
			SELECT 1000 * a.n + b.n, 'Order', CONCAT('k', b.n), 'Created', REPEAT('1', %d) FROM s a, s b ORDER BY 1`, n-1, payloadBytes))
		p.awaitMetric(regexp.QuoteMeta(fmt.Sprint("outbox_publish_success_total ", float64(n*n))))
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Cmd.Process.Pid))
		require.NoError(t, err)
		_, peak, _ := strings.Cut(string(status), "VmHWM:")
		var kib int
		_, err = fmt.Sscan(peak, &kib)
		require.NoError(t, err)
		t.Logf("peak resident memory: %d MiB", kib>>10)
		require.Less(t, kib, 256<<10)
	})
}
