package services

import (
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

var releasedJars sync.Map // by commit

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
func (w *world) startRelease(commit string) *process {
	w.t.Helper()
	return w.join(func() *process {
		if isSpring(w.language) {
			jar, _ := releasedJars.LoadOrStore(commit, springShop(commit))
			return w.launchLine(java(w.t, jar.(func(testing.TB) string)(w.t)))
		}
		dir := devReleased(w.t, commit)
		return w.launchLine([]string{python(w.t), "-m", "shop"}, "PYTHONPATH="+dir+"/examples/sqlalchemy:"+dir+"/sdk/python/src")
	})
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
		dead = append(dead, e[0].id+" permanent", e[1].id+" permanent")
		w.settle(dead...)
		w.postrider("deadletters", "discard", "--group", w.name, e[1].id, "--yes")
		w.settle(dead...)
		old.end(syscall.SIGTERM)
	}

	for _, e := range open {
		shown := w.postrider("deadletters", "show", "--group", w.name, e.id, "--payload")
		for _, part := range []string{e.key, e.kind, "permanent", "no_fault", secret} {
			require.Contains(w.t, shown, part)
		}
	}
	w.heal()
	w.start(current)
	w.postrider("deadletters", "replay", "--group", w.name, "--all", "--yes")
	w.expect(open...)
	w.settle(dead...)
	require.NotContains(w.t, w.postrider("deadletters", "list", "--group", w.name), "permanent")

	// The releases' inbox rows make these duplicates.
	for _, e := range append(discarded, w.expected[0]) {
		w.postrider("events", "replay", e.id, "--yes")
	}
	w.settle(dead...)
}
