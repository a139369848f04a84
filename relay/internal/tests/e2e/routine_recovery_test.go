package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// eachDrill runs f with the checkout on one set-up, and on further ones in the full tier.
func eachDrill(t *testing.T, setups []string, f func(t *testing.T, d *drill)) {
	t.Parallel()
	for i, setup := range setups {
		t.Run(setup, func(t *testing.T) {
			if i > 0 {
				tier.Full(t)
			}
			t.Parallel()
			f(t, newDrill(t, setup, nil))
		})
	}
}

// A standby knows an older last event than the active relay, and must not record that when it takes over.
func TestRestore_RepeatsNothingInAnyOrderOfStopping(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	takeOverAndStop := func(standby *process) {
		standby.awaitMetric("outbox_lanes_owned 2")
		time.Sleep(noticeTime / 2)
		standby.stop()
	}
	for order, stop := range map[string]func(active, standby *process){
		"active first":  func(active, standby *process) { active.stop(); takeOverAndStop(standby) },
		"active killed": func(active, standby *process) { active.Kill(); takeOverAndStop(standby) },
		"standby first": func(active, standby *process) { standby.stop(); active.stop() },
		"both at once": func(active, standby *process) {
			active.Cmd.Process.Signal(syscall.SIGTERM)
			standby.stop()
			active.wait()
		},
	} {
		t.Run(order, func(t *testing.T) {
			eachDrill(t, []string{"postgres", "mariadb"}, func(t *testing.T, d *drill) {
				d.onShared()
				active := d.relay()
				time.Sleep(noticeTime)
				standby := d.startStandby("standby")
				dump := d.dumpWithScheduledEvent()
				d.awaitSettled(active)
				d.write(1)
				d.awaitSettled(active)
				stop(active, standby)

				d.load(dump)
				require.Equal(t, 1, d.count("status <> 'SENT'"), "unsent events in the dump")
				d.ok("lanes", "reset", "--yes")
				require.Equal(t, delivers, d.resume())
			})
		})
	}
}

// dumpWithScheduledEvent returns a dump with an event that a running relay publishes only afterwards.
func (d *drill) dumpWithScheduledEvent() string {
	d.written++
	d.want = append(d.want, d.written)
	now := map[bool]string{true: "now()", false: "UTC_TIMESTAMP(6)"}[d.isPostgres()]
	d.exec(fmt.Sprintf(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, next_retry_at)
		VALUES ('e%d', 'Order', 'k0', 'OrderCreated', '{"n": %[1]d}', %s + INTERVAL '8' SECOND)`, d.written, now))
	return d.dump()
}

func TestRestore_NamesWhatANewFieldRuleMayRepeat(t *testing.T) {
	eachDrill(t, []string{"postgres", "mariadb", "postgres single", "postgres article"}, func(t *testing.T, d *drill) {
		d.onShared()
		d.write(1)
		d.exec(`UPDATE outbox_events SET payload = '{"n": 1, "note": "private"}'`)
		dump := d.dump()
		d.drainLog()
		d.set("protect.rules", "[{event_type: OrderCreated, mask: note}]")
		d.load(dump)
		d.write(1)

		output := d.refusal(0, "lanes", "reset", "--yes")
		require.NotRegexp(t, `\be2\b|private`, output)
		d.drainLog()
		if got := d.inKafka(); !slices.Equal(got, d.want) {
			require.Equal(t, []int{1, 1, 2}, got)
			require.Regexp(t, `\be1\b`, output)
		}
	})
}

// The killed relay's progress still lists the row, although it was marked and then queued again.
func TestLanesReset_KeepsAReplayQueuedAfterAKill(t *testing.T) {
	eachDrill(t, []string{"postgres", "mysql", "sqlite"}, func(t *testing.T, d *drill) {
		d.onShared()
		relay := d.relay()
		d.db.SetMaxIdleConns(1)
		d.write(1)
		// The progress is cleared within 250 ms, which await could miss.
		for began := time.Now(); d.count("status <> 'SENT'") > 0; time.Sleep(time.Millisecond) {
			require.Less(t, time.Since(began), waitLimit)
		}
		relay.Kill()
		d.at(d.url).ok("events", "replay", "e3", "--yes")
		d.want = append(d.want, 3)
		d.await("the relay's session to end", func() bool {
			groups, err := d.admin.DescribeGroups(t.Context(), d.name+".postrider")
			return err == nil && groups[d.name+".postrider"].State == "Empty"
		})
		d.ok("lanes", "reset", "--yes")
		require.Equal(t, delivers, d.drain())
	})
}

func TestCopy_IsRefusedWhileProductionsRelayWaitsForItsDatabase(t *testing.T) {
	tier.Full(t)
	eachDrill(t, []string{"postgres", "mariadb log-only", "postgres from-release"}, func(t *testing.T, d *drill) {
		require.Equal(t, stops, startCopyDuringOutage(d))
	})
}

// Without the last published row, timing decides whether a running relay stops. Each event must arrive once either way.
func TestMove_RunningRelayFollowsANewServerOrPrintsTheCommand(t *testing.T) {
	eachDrill(t, []string{"postgres proxy delete", "postgres proxy"}, func(t *testing.T, d *drill) {
		if result := replaceServer(d); result != stops || !d.is("delete") {
			require.Equal(t, delivers, result)
		}
	})
}

func TestStandby_IsKnownAtItsAddressWithoutTakingLanes(t *testing.T) {
	eachDrill(t, []string{"postgres", "postgres log-only", "mariadb", "postgres from-release"}, func(t *testing.T, d *drill) {
		d.onPair()
		active := d.relay()
		d.pointAt(newPort(d))
		standby := d.start("run")
		standby.awaitMetric(`outbox_rebalances_total [1-9]\d*`)
		for began := time.Now(); time.Since(began) < noticeTime; time.Sleep(200 * time.Millisecond) {
			_, metrics := standby.get("/metrics")
			require.Equal(t, "outbox_lanes_owned 0", lanesOwnedLine.FindString(metrics))
		}
		require.Zero(t, standby.stop())
		require.Equal(t, delivers, d.follow(active)) // It writes the binding last.

		d.restart()
		require.Equal(t, delivers, d.resume())
	})
}

var lanesOwnedLine = regexp.MustCompile(`(?m)^outbox_lanes_owned \d+`)
