package console

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/ops/overview"
)

// awaitOverview polls the API until done returns true.
func (f *fixture) awaitOverview(done func(*overview.Overview) bool) {
	f.t.Helper()
	for limit := time.Now().Add(3 * time.Minute); ; time.Sleep(20 * time.Millisecond) {
		var v overview.Overview
		got := f.get("/api/v1/overview").want(http.StatusOK)
		if got.decode(&v); done(&v) {
			return
		}
		require.True(f.t, time.Now().Before(limit), "timed out at %s", got.Body)
	}
}

func TestOverview_TextsAreEscapedForViewersAndHiddenFromOthers(t *testing.T) {
	t.Parallel()
	const text = `private<img src=x>`
	f := newFixture(t, func(o *Options) { o.Config.Relay.Name = "private-relay" })
	f.relay = condition.Condition{Phase: condition.Waiting, Server: condition.Kafka, Cause: errors.New(text), Source: condition.Source{Trouble: text},
		Engine: event.Status{StandbyFor: text, DatabaseTrouble: text, Unmarked: 1, UnmarkedDetail: text}}
	f.insert("private-id", columns{"status": "DEAD", "last_error": text})
	f.awaitOverview(func(v *overview.Overview) bool {
		return v.Backlog.Value != nil && v.Doctor.Value != nil && v.Kafka.State == overview.Failed
	})
	f.get("/").want(http.StatusOK, "private-relay", "private-id", "private&lt;img", "events.dead", "bootstrap.servers").without("<img src=x")

	f.role = Totals
	hidden := []string{"private", "events.dead", "bootstrap.servers", "consumers"}
	f.get("/").want(http.StatusOK, "Unhealthy", "Kafka is unavailable", "There are dead events").without(hidden...)
	f.get("/api/v1/overview").want(http.StatusOK, `"dead":{"value":1,`, `"dead_events"`).without(hidden...)
}

func TestOverview_ShowsNoCountsWhileTheTableCannotBeRead(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.exec("DROP TABLE outbox_events")
	f.awaitOverview(func(v *overview.Overview) bool { return v.Backlog.State == overview.Failed })
	f.get("/").want(http.StatusOK, "<span>The outbox table cannot be read", "Throughput").without(`class="value">0`, "Nothing is pending", "database is unavailable")
	f.get("/api/v1/overview").want(http.StatusOK, `"database_down"`)
	f.get("/events").want(http.StatusServiceUnavailable, "A table cannot be read").without("Database unavailable")
	f.get("/api/v1/events").want(http.StatusServiceUnavailable, `"database_unavailable"`)
	f.role = Totals
	f.get("/").want(http.StatusOK, "<span>The outbox table cannot be read")
	f.header.Set("Accept-Language", "zh")
	f.get("/").want(http.StatusOK, "<span>无法读取发件箱表").without("数据库不可用")
}

func TestOverview_SaysWhatAHealthyVerdictHasNotChecked(t *testing.T) {
	f := newDeadLetterFixture(t)
	f.relay, f.server.Config.Relay.Claim = condition.Condition{Phase: condition.Running, Engine: event.Status{Active: true}}, "rows" // No relay owns lanes here.
	const consumers, deadLetters = "their consumers is incomplete", "Dead letters are checked only"
	healthy := func(state string) {
		f.awaitOverview(func(v *overview.Overview) bool {
			return v.Health.Status == overview.Healthy && v.Waiting.State == state
		})
	}
	healthy(overview.OK)
	f.get("/").want(http.StatusOK).without(consumers, deadLetters, `id="waits"`)
	f.role = Totals
	f.get("/").want(http.StatusOK, deadLetters)

	f.role = Viewer
	f.kafka.ControlKey(kmsg.ListGroups.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		f.kafka.KeepControl()
		return &kmsg.ListGroupsResponse{Version: r.GetVersion(), ErrorCode: kerr.ClusterAuthorizationFailed.Code}, nil, true
	})
	healthy(overview.Failed)
	f.get("/").want(http.StatusOK, consumers, `id="waits"`, "CLUSTER_AUTHORIZATION_FAILED")
}

func TestOverview_ChartsScaleToThePeakAndLeaveGaps(t *testing.T) {
	t.Parallel()
	charts := trafficCharts([]overview.Point{{Sent: 3000, P50: new(.5)}, {}, {Sent: 1000, P50: new(1.0)}}, english)
	require.Equal(t, "4,000", charts[0].Top)
	require.Equal(t, "1,000", charts[0].Series[0].Latest)
	require.Equal(t, "M560 50h0L580 200L600 150", charts[0].Series[0].Path)
	require.Equal(t, "M560 100h0M600 0h0", charts[1].Series[0].Path)
	require.True(t, trafficCharts(nil, english)[0].Empty)
}

func TestOverview_LatencyChartHasExactLabelsAndMarksLonePoints(t *testing.T) {
	t.Parallel()
	c := trafficCharts([]overview.Point{{P50: new(100.0)}, {}, {P50: new(1.0)}, {P50: new(.5)}}, english)[1]
	require.Equal(t, []string{"100 s", "50 s", "500 ms", "M540 0h0"}, []string{c.Top, c.Middle, c.Series[0].Latest, c.Series[0].Dots})
}

func TestOverview_StartsWithTheDocumentedSetupCommands(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.get("/").without(`id="setup"`)
	f.role = Totals
	commands := f.get("/").urlIn(`(?s)id="setup".*?<code>(.+?)</code>.*id="health"`)
	const manual = "../../../docs/operate/console.md"
	require.Contains(t, sourceFiles(t, manual)[manual], strings.ReplaceAll(commands, "\n", "\n    "))
}

func TestOverview_ShowsWhyAnOutboxHasFailedOnlyToViewers(t *testing.T) {
	f := newFixture(t)
	f.relay = condition.Condition{Phase: condition.Failed, Cause: errors.New("the two must match"), Source: condition.Source{State: condition.SourceStandby}}
	f.get("/").want(200, "an operator must fix", "Failed: the two must match").without("starting or restarting")
	totals := f.server.Overview.Totals()
	require.Equal(t, overview.Reason{Code: "relay_not_running", Severity: overview.Critical}, totals.Health.Reasons[0])
	require.Equal(t, "stopped", totals.Relay.State)
}
