package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// route returns the hosts under which relays reach the database after an operation.
type route func(*drill) string

func sameHosts(d *drill) string   { return d.hosts }
func ownHost(d *drill) string     { return d.ownerURL().Host }
func localhost(d *drill) string   { return "localhost:" + d.ownerURL().Port() }
func standbyHost(d *drill) string { return d.pair.b.Host }
func bothHosts(d *drill) string   { return d.pair.a.Host + "," + d.pair.b.Host }
func newPort(d *drill) string     { return d.proxyDatabase().Addr }

// listedPort uses the setting as a refused relay prints it.
func listedPort(d *drill) string {
	d.pointAt(newPort(d))
	_, refusal := d.attempt()
	printed := regexp.MustCompile(`database\.known_addresses: (.*)`).FindStringSubmatch(refusal)
	require.NotNil(d.t, printed, refusal)
	require.NoError(d.t, os.WriteFile(filepath.Join(d.dir, "c.yaml"), []byte("database:\n  known_addresses: "+printed[1]), 0o600))
	d.set("config", "c.yaml")
	return d.hosts
}

func listedStandby(d *drill) string {
	d.set("database.known_addresses", "127.0.0.*")
	return standbyHost(d)
}

func transactionPooler(d *drill) string { return d.pooler("transaction") }

func declaredPooler(d *drill) string {
	d.url += "&pool_mode=session"
	return d.hosts
}

func (d *drill) pooler(mode string) string {
	return d.at(d.relayURL(d.hosts)).startPgBouncer("pool_mode = " + mode).Host
}

func restartStopped(d *drill) outcome { return restartAt(sameHosts)(d) }

func restartAt(to route) func(*drill) outcome {
	return func(d *drill) outcome {
		d.onPair()
		d.relayAndStop()
		d.restart()
		d.pointAt(to(d))
		return d.resume()
	}
}

func restartRunning(d *drill) outcome {
	d.onPair()
	relay := d.relay()
	d.restart()
	return d.follow(relay)
}

func restartStaticMember(d *drill) outcome {
	d.onPair()
	d.set("kafka.group.instance.id", "relay-0")
	d.set("relay.session_timeout", (2 * deliveryLimit).String())
	require.Zero(d.t, d.relay().stop())
	d.restart()
	require.NotRegexp(d.t, moveCommand, d.doctorsAdvice())
	return d.follow(d.start("run"))
}

func moveTo(to route) func(*drill) outcome {
	return func(d *drill) outcome {
		d.onShared()
		d.relayAndStop()
		d.pointAt(to(d))
		return d.resume()
	}
}

func resetThroughPortForward(d *drill) outcome {
	d.onPair()
	d.relayAndStop()
	d.restart()
	d.pointAt(newPort(d))
	d.ok("lanes", "reset", "--yes")
	d.restart()
	d.pointAt(ownHost(d))
	return d.resume()
}

// The outcome is that of the command, which the owner runs because it creates tables.
func changeModeThroughPortForward(d *drill) outcome {
	d.onPair()
	d.relayAndStop()
	d.restart()
	d.setup = append(d.setup, "log-only")
	d.useMode("log-only")
	d.proxyDatabase()
	_, log, code := d.run("mode", "apply", "--yes")
	result := d.outcomeOf(code, d.want)
	if result != delivers {
		if d.subject != nil {
			return result
		}
		d.pasteRemedy(finalError(log))
		d.ok("mode", "apply", "--yes")
	}
	d.allowMode()
	d.restart()
	d.pointAt(ownHost(d))
	require.Equal(d.t, delivers, d.resume(), "a relay at its usual address")
	return result
}

// rivalTime exceeds the time for which a new relay waits before it takes an old one for a rival.
const rivalTime = 25 * time.Second

func rollOut(d *drill) outcome {
	d.onShared()
	return d.replace(d.relay(), d.start("run"), time.Second)
}

func rollOutFromPooler(to route) func(*drill) outcome {
	return func(d *drill) outcome {
		d.onShared()
		d.pointAt(d.pooler("session"))
		old := d.relay()
		d.pointAt(to(d))
		return d.replace(old, d.start("run"), rivalTime)
	}
}

// The new relay sees the same files under another host name.
func rollOutToContainer(d *drill) outcome {
	if exec.Command("unshare", "--uts", "true").Run() != nil {
		d.t.Skip("a second host name needs root on Linux")
	}
	d.onShared()
	old, program := d.relay(), current
	if d.subject != nil {
		program = d.subject.binary
	}
	path, err := program()
	require.NoError(d.t, err)
	unshare := func() (string, error) { return exec.LookPath("unshare") }
	next := d.startBinary(unshare, "--uts", "sh", "-ec", `hostname second; exec "$0" run`, path)
	return d.replace(old, next, tier.Pick(time.Second, rivalTime))
}

func failOverRunning(d *drill) outcome {
	d.onPair()
	relay := d.relay()
	d.pair.servers("kill", "a")
	d.promote()
	return d.follow(relay)
}

func switchOverTo(to route) func(*drill) outcome {
	return func(d *drill) outcome {
		d.onPair()
		d.relayAndStop()
		d.write(1)
		d.pair.servers("down", "a")
		d.promote()
		d.pointAt(to(d))
		return d.resume()
	}
}

// The relay sees its server go down before it is given the standby's address. A "lagging" standby lacks the last event.
func failOverToNewAddress(d *drill) outcome {
	d.onPair()
	relay := d.relay()
	if d.is("lagging") {
		d.pair.replicateAsynchronously()
		d.pair.servers("down", "b")
		d.write(1)
		d.awaitSettled(relay)
	}
	time.Sleep(noticeTime)
	d.pair.servers("down", "a")
	d.pair.servers("up", "b")
	d.pair.standby.SetMaxIdleConns(0)
	d.promote()
	time.Sleep(noticeTime)
	relay.stop()
	d.pointAt(standbyHost(d))
	return d.resume()
}

func upgradeServer(d *drill) outcome {
	server := newUpgradable(d.t)
	d.on(newRigAt(d.t, onPostgres, fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres?sslmode=disable", server.port)))
	d.relayAndStop()
	server.upgrade()
	return d.resume()
}

// Like a logical replica, the new server has the same rows under another system identifier and table OID.
func replaceServer(d *drill) outcome {
	if d.onShared(); d.is("rows") { // The reconnect can lose the answer to a claim, whose rows then wait until it expires.
		d.set("relay.claim_timeout", "15s")
	}
	d.relayAndStop()
	relay := d.relay()
	if d.is("stopped") {
		require.Zero(d.t, relay.stop())
	}
	successor := d.dumpToNewServer()
	d.proxy.Redirect(successor.hosts)
	d.proxy.Down()
	d.proxy.Up()
	successor.pointAt(d.hosts)
	if d.is("stopped") {
		return successor.resume()
	}
	return successor.follow(relay)
}

func moveToDump(d *drill) outcome {
	d.onShared()
	d.relayAndStop()
	return d.dumpToNewServer().resume()
}

func startCopy(d *drill) outcome {
	d.onPair()
	require.Zero(d.t, d.relay().stop())
	d.set("database.known_addresses", d.hosts) // Staging inherits production's list.
	staging := d.splitOffCopy()
	result := staging.tryCopy()
	if result == stops && d.subject == nil {
		d.requireSeparable(staging)
	}
	return result
}

// Production's relay keeps running through the outage, unless the set-up says "stopped".
func startCopyDuringOutage(d *drill) (result outcome) {
	d.onPair()
	relay := d.relay()
	staging := d.splitOffCopy()
	staging.set("relay.name", "staging")
	d.pair.restartPrimary(func() {
		time.Sleep(noticeTime)
		if d.is("stopped") {
			relay.stop()
		}
		result = staging.tryCopy()
	})
	if result == stops && d.subject == nil {
		if !d.is("stopped") {
			require.Equal(d.t, delivers, d.follow(relay), "production's relay")
		}
		d.requireSeparable(staging)
	}
	return result
}

// After a confirmed switchover, the old server comes back writable, and a forgotten relay still has its address.
func startOnFormerPrimary(d *drill) outcome {
	d.onPair()
	d.relayAndStop()
	successor := d.splitOffCopy()
	d.pair.restartPrimary(func() {
		successor.ok("lanes", "reset", "--yes")
		require.Equal(d.t, delivers, successor.resume())
	})
	d.want = slices.Clone(successor.want)
	return d.tryCopy()
}

// Staging has its own topic but production's outbox.name, and both have an old dead row. The outcome is production's.
func upgradeStagingFirst(d *drill) outcome {
	d.onPair()
	d.relayAndStop()
	require.NoError(d.t, writeEvent(d.t.Context(), d.db, "dead", "other"))
	d.exec("UPDATE outbox_events SET status = 'DEAD', last_error = 'too large' WHERE event_id = 'dead'")
	staging := d.splitOffCopy()
	staging.useOwnTopic()
	if !d.is("single") && !d.is("rows") { // With lanes, the two could never run side by side.
		staging.drainLog()
		return d.resume()
	}
	relay := staging.start("run")
	relay.awaitLog(`"msg":"relaying"`)
	result := d.resume()
	if result == delivers {
		require.Equal(d.t, delivers, staging.follow(relay), "staging")
		require.Equal(d.t, delivers, d.resume(), "production, after both have published")
	}
	return result
}

// A server that was also "restarted" looks most like a restored one.
func resendBySQL(d *drill) outcome {
	if d.is("restarted") {
		d.onPair()
		d.relayAndStop()
		d.restart()
	} else {
		d.onShared()
		d.relayAndStop()
	}
	change := "sent_at = NULL"
	if !d.is("sent_at") {
		change += map[bool]string{true: ", status = 'NEW'", false: ", status = DEFAULT"}[d.server == onSQLite]
	}
	d.exec("UPDATE " + d.table + " SET " + change)
	d.want = append(d.want, d.want...)
	return d.drain()
}

// A test suite writes the same first event as in its last run.
func recreateTable(d *drill) outcome {
	d.onShared()
	d.relayAndStop()
	d.exec("DROP TABLE " + d.table)
	d.createOutbox()
	if d.written = 0; !d.is("row-ids") || d.subject != nil {
		return d.resume()
	}
	d.write(1)
	require.Contains(d.t, d.doctorsAdvice(), "its counter has gone back")
	result, _ := d.attempt()
	require.Equal(d.t, stops, result)
	d.set("outbox.event_id_prefix", "second:")
	return d.drain()
}

// A test suite writes the same events as in its last run, or "new-events" under the same row ids.
func recreateDatabase(d *drill) outcome {
	d.onShared()
	d.relayAndStop()
	if d.server == onSQLite {
		files, _ := filepath.Glob(strings.TrimPrefix(d.url, "sqlite:") + "*")
		for _, file := range files {
			require.NoError(d.t, os.Remove(file))
		}
	} else {
		server := d.at(address(d.t, d.server))
		server.exec("DROP DATABASE " + d.name)
		server.exec("CREATE DATABASE " + d.name)
	}
	d.createOutbox()
	if !d.is("new-events") {
		d.written = 0
	}
	d.write(2)
	if d.is("at-once") {
		d.exec("UPDATE outbox_events SET created_at = $1", d.records()[1].Timestamp.Add(20*time.Millisecond))
	}
	return d.drain()
}

// MySQL has no system identifier, so after a restart only its rows tell it from an unrelated server.
func refillAfterRestart(d *drill) outcome {
	d.onPair()
	d.relayAndStop()
	d.restart()
	d.exec("TRUNCATE TABLE " + d.table)
	return d.resume()
}
