package services

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// firstWithShops had a copy of the library in each shop. Later releases have the libraries.
const firstWithShops = "76000fd7"

// lastWithoutPositions also gave a failing event up within seconds, and parked keys only in Go.
const lastWithoutPositions = "4d692a09"

var releasedShops sync.Map // by language and commit

func devReleased(t testing.TB, args ...string) string {
	t.Helper()
	out, err := exec.Command(checkout+"/dev/released", args...).Output()
	require.NoError(t, err)
	return strings.TrimSpace(string(out))
}

// releases returns the commits of those with shops, oldest first.
func releases(t testing.TB) []string {
	commits := strings.Fields(devReleased(t))
	return commits[slices.Index(commits, firstWithShops):]
}

// startRelease starts a replica with the shop and the library of a release.
func (w *world) startRelease(commit string, env ...string) *process {
	w.t.Helper()
	return w.join(func() *process {
		args := map[string][]string{"go": {"released"}, "python": {"-m", "shop"}}
		if seconds := fmt.Sprint(shortLimit.Seconds()); w.retriesForLong(commit) {
			args = map[string][]string{"go": {"next", seconds}, "python": {"testdata/python/next_shop.py", seconds},
				"spring": {"--spring.profiles.active=next", "--postrider.retry-for=" + seconds + "s"}}
		}
		switch {
		case w.language == "go":
			return w.launchLine(append([]string{w.released(commit, releasedGoShop)}, args["go"]...), env...)
		case isSpring(w.language):
			return w.launchLine(append(java(w.t, w.released(commit, springShop)), args["spring"]...), env...)
		}
		dir := devReleased(w.t, commit)
		return w.launchLine(append([]string{python(w.t)}, args["python"]...), append(env, "PYTHONPATH="+dir+"/examples/sqlalchemy:"+dir+"/sdk/python/src")...)
	})
}

func (w *world) retriesForLong(commit string) bool {
	commits := releases(w.t)
	return slices.Index(commits, commit) > slices.Index(commits, lastWithoutPositions)
}

func (w *world) released(commit string, shop func(string) func(testing.TB) string) string {
	build, _ := releasedShops.LoadOrStore(strings.TrimSuffix(w.language, "3")+commit, shop(commit))
	return build.(func(testing.TB) string)(w.t)
}

// refusedByARelease returns how an event that violates a constraint is listed after a release has given it up.
func (w *world) refusedByARelease(commit string, e event) string {
	if w.language == "go" || w.retriesForLong(commit) {
		return e.id + " retriable"
	}
	return e.id + " permanent"
}

// A group upgrades and rolls back while it has open dead letters, and each side applies the replay of the other's.
func upgradeWithDeadLetters(w *world) {
	w.setUp()
	commits := releases(w.t)
	old := w.startRelease(commits[len(commits)-1])
	before := w.write(w.failing("constraint", w.alone("OrderCreated"))...)[0]
	dead := []string{w.refusedByARelease(commits[len(commits)-1], before)}
	w.settle(dead...)
	var upgraded *process
	w.underLoad(func() { upgraded = w.start(impatient) })
	w.underLoad(func() { old.end(syscall.SIGTERM) })
	after := w.write(w.failing("constraint", w.alone("OrderCreated"))...)[0]
	dead = append(dead, after.id+" retriable")
	w.settle(dead...)

	w.heal()
	w.postrider("deadletters", "replay", "--group", w.name, before.id, "--yes")
	w.expect(before)
	w.settle(dead...)
	upgraded.end(syscall.SIGTERM)
	old = w.startRelease(commits[len(commits)-1])
	behind := w.write(w.event("OrderCreated", after.key))[0]
	dead = append(dead, behind.id+" behind")
	w.settle(dead...)
	w.replayAll()
	w.expect(after, behind)
	w.settle(dead...)
	old.end(syscall.SIGTERM)

	w.start(current)
	w.expect(w.write(w.event("OrderCreated", before.key), w.event("OrderCreated", after.key))...)
	w.settle(dead...)
	require.Zero(w.t, w.count("inbox_parked"))
}

func besideTheLastRelease(w *world) {
	w.setUp()
	commits := releases(w.t)
	old := w.startRelease(commits[len(commits)-1])
	w.expect(old.order("first"))
	w.underLoad(func() { w.start(current) })
	w.underLoad(func() { old.end(syscall.SIGTERM) })
	w.settle()
}

// Each release in turn applies events, and leaves an open and a discarded dead letter. The wide tier takes the last.
func afterEachRelease(w *world) {
	w.setUp()
	commits := releases(w.t)
	var open, discarded []event
	var dead []string
	for _, commit := range tier.Pick(commits[len(commits)-1:], commits) {
		old := w.startRelease(commit)
		w.load(partitions)
		e := w.write(w.failing("constraint", w.event("OrderCreated", commit+"-open"), w.event("OrderCreated", commit+"-discarded"))...)
		open, discarded = append(open, e[0]), append(discarded, e[1])
		dead = append(dead, w.refusedByARelease(commit, e[0]), w.refusedByARelease(commit, e[1]))
		w.settle(dead...)
		w.postrider("deadletters", "discard", "--group", w.name, e[1].id, "--yes")
		w.settle(dead...)
		old.end(syscall.SIGTERM)
	}

	for _, e := range open {
		shown := w.postrider("deadletters", "show", "--group", w.name, e.id, "--payload")
		for _, part := range []string{e.key, e.kind, secret} {
			require.Contains(w.t, shown, part)
		}
		reason := "no_fault"
		if w.dialect == "sqlite" && w.language != "go" && strings.HasPrefix(e.key, "e1c03099") {
			reason = "SQLITE_CONSTRAINT_TRIGGER" // The constraint's name is in a trigger's message, which 0.8.0 reduces to its code.
		}
		require.Contains(w.t, shown, reason)
	}
	w.heal()
	w.start(current)
	w.replayAll()
	w.expect(open...)
	w.settle(dead...)
	require.NotContains(w.t, w.postrider("deadletters", "list", "--group", w.name), "-open")

	// The releases' inbox rows make these duplicates.
	for _, e := range append(discarded, w.expected[0]) {
		w.postrider("events", "replay", e.id, "--yes")
	}
	w.settle(dead...)
}

func withPositions(t testing.TB) []string {
	commits := releases(t)
	return commits[slices.Index(commits, lastWithoutPositions)+1:]
}

// The backup has a release's positions, and Kafka has its marks.
func restoreOfEachRelease(w *world) {
	w.setUp()
	for _, commit := range withPositions(w.t) {
		old := w.startRelease(commit)
		w.load(8)
		w.settle()
		restore := w.backUp()
		w.load(8)
		w.settle()
		old.end(syscall.SIGTERM)
		restore()
		upgraded := w.start(current)
		w.catchUp()
		upgraded.end(syscall.SIGTERM)
	}
}

// A release's marker shows that its handler has committed, and has not finished.
func markerOfEachRelease(w *world) {
	w.setUp()
	var dead []string
	for _, commit := range withPositions(w.t) {
		old := w.startRelease(commit, "STUCK_SQL=TRUNCATE items", "STUCK_FILE="+w.t.TempDir())
		e := w.write(w.alone("OrderStuck"))[0]
		w.expect(e)
		w.awaitBooked(len(w.expected))
		old.end(syscall.SIGKILL)
		upgraded := w.launch(next)
		dead = append(dead, e.id+" permanent")
		w.settle(dead...)
		upgraded.end(syscall.SIGTERM)
	}
}
