package console

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/ops/overview"
)

func newRunningFixture(t *testing.T) deadLetterFixture {
	f := newDeadLetterFixture(t)
	f.relay, f.server.Config.Relay.Claim = condition.Condition{Phase: condition.Running, Engine: event.Status{Active: true}}, "rows" // No relay owns lanes here.
	return f
}

// firstVerdict returns the first status other than "checking", with its reasons.
func (f deadLetterFixture) firstVerdict() (verdict string) {
	f.awaitOverview(func(v *overview.Overview) bool {
		verdict = v.Health.Status
		for _, r := range v.Health.Reasons {
			verdict += " " + r.Code
		}
		return verdict != overview.Checking
	})
	return verdict
}

func (f deadLetterFixture) publishOldEvent() {
	f.must(f.client.ProduceSync(f.t.Context(), &kgo.Record{Topic: "orders", Timestamp: time.Now().Add(-time.Hour)}).FirstErr())
}

func TestOverview_MentionsAStoppedGroupThatIsNotDeclared(t *testing.T) {
	f := newRunningFixture(t)
	f.publishOldEvent()
	require.Equal(t, "healthy", f.firstVerdict())
	f.get("/").want(200, "a consumer group that has stopped", `href="#waits"`).without("no delayed or failed events")
	f.role = Totals
	f.get("/").want(200, "a consumer group that has stopped").without("points")
}

func TestOverview_NeverCallsDeadLettersHealthyWhileItCountsThem(t *testing.T) {
	f := newRunningFixture(t)
	f.write("points", "orders", "e1", "k")
	require.Equal(t, "warning dead_letters", f.firstVerdict())
}

func TestOverview_ListsTheGroupsOnceForAllItsQuestions(t *testing.T) {
	f := newRunningFixture(t)
	var listings atomic.Int64
	f.kafka.ControlKey(kmsg.ListGroups.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		listings.Add(1)
		return nil, nil, false
	})
	began := time.Now()
	f.awaitOverview(func(v *overview.Overview) bool {
		return v.Doctor.Value != nil && v.Consumers.Value != nil && v.Waiting.Value != nil
	})
	require.LessOrEqual(t, listings.Load(), 1+int64(time.Since(began)/(15*time.Second)))
}

func TestFailures_BothTabsShowTheirCounts(t *testing.T) {
	f := newRunningFixture(t)
	f.write("points", "orders", "e1", "k")
	f.write("points", "salaries", "private", "k")
	f.insert("e2", columns{"status": "DEAD"})
	f.insert("e3", columns{"status": "FAILED"})
	f.awaitOverview(func(v *overview.Overview) bool { return v.Consumers.Value != nil && v.Backlog.Value != nil })
	for _, page := range []string{"/failures", "/consumers"} {
		require.Regexp(t, `(?s)>2</span>.*>1</span>`, f.get(page).want(200).urlIn(`(?s)<nav class="tabs"(.*?)</nav>`))
	}
}
