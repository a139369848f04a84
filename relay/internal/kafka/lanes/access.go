package lanes

import (
	"cmp"
	"errors"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
)

// access tells a lost ACL or password, which a relay waits out, from one that it never had, which ends Run.
type access struct {
	joined  atomic.Bool
	worked  *atomic.Bool
	refusal atomic.Pointer[string] // It is nil unless the relay waits.

	noCoordinator atomic.Pointer[string] // It explains why the checks before joining fail.
}

// Joined reports whether the group has ever accepted this relay.
func (g *Group) Joined() bool { return g.access.joined.Load() }

// Trouble describes the refusal or the missing coordinator that the relay is waiting out, or returns "".
func (g *Group) Trouble() string {
	if refusal := cmp.Or(g.access.refusal.Load(), g.access.noCoordinator.Load()); refusal != nil {
		return *refusal
	}
	return ""
}

// waitsOut reports whether err is a loss of access. It logs each new reason once.
func (g *Group) waitsOut(err error) bool {
	if !g.Joined() && !g.access.worked.Load() || !conn.IsForbidden(err) && !errors.Is(err, kerr.SaslAuthenticationFailed) {
		return false
	}
	refusal := g.topic.Explain(err)
	reason := refusal.Error()
	if last := g.access.refusal.Swap(&reason); last == nil || *last != reason {
		g.log.Warn("lost access to Kafka; waiting for it to be restored", "error", refusal)
	}
	return true
}

// onAccepted is called after each successful join.
func (g *Group) onAccepted() {
	g.access.joined.Store(true)
	if g.access.refusal.Swap(nil) != nil {
		g.log.Info("access restored; rejoined the group")
	}
}
