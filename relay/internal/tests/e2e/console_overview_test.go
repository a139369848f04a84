package e2e

import (
	"encoding/json"
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/postrider/postrider/relay/internal/ops/overview"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// checkOverview publishes events, and compares what an operator and an anonymous visitor see of them.
func checkOverview(t *testing.T, r *rig, before func(*process)) (v overview.Overview, page string) {
	r.set("relay.name", "private-relay")
	withoutAuth := slices.Clone(r.env)
	r.addOperator()
	p := r.start("run")
	if before != nil {
		before(p)
	}
	r.insert(20, 1)
	r.await("the events", func() bool { return len(r.records()) == 20 })
	records := r.records()
	for group, consumed := range map[string]int{"-behind": 5, "-current": 20} {
		offsets := kadm.OffsetsFromRecords(*records[consumed-1])
		r.await("the commit", func() bool { return r.admin.CommitAllOffsets(t.Context(), r.name+group, offsets) == nil })
	}
	get := func(path string) string { return p.asOperator(http.MethodGet, path, "", http.StatusOK) }
	var body string
	defer func() { t.Logf("last overview: %s", body) }()
	r.await("a healthy overview", func() bool {
		v, body = overview.Overview{}, get("/api/v1/overview")
		require.NoError(t, json.Unmarshal([]byte(body), &v))
		sent := 0.0
		for _, point := range v.History {
			sent += point.Sent * overview.Step.Seconds()
		}
		c := v.Consumers.Value
		return v.Health.Status == overview.Healthy && sent == 20 && v.Doctor.Value != nil && (v.Lanes == nil || v.Lanes.Value != nil) &&
			c != nil && len(c.Groups) == 2 && c.Groups[1].Lag == 0 // although a transaction marker follows its offset
	})
	require.Equal(t, r.name+"-behind", v.Consumers.Value.Groups[0].Group)
	require.GreaterOrEqual(t, v.Consumers.Value.Groups[0].Lag, int64(15))
	page = get("/")
	require.Contains(t, page, r.name+"-behind")
	require.Zero(t, p.stop())

	r.env = withoutAuth
	p = r.start("run")
	r.await("healthy totals", func() bool {
		var totals overview.Overview
		status, body := p.get("/api/v1/overview")
		require.NotRegexp(t, "private-relay|127.0.0.1|"+r.name, body)
		return status == http.StatusOK && json.Unmarshal([]byte(body), &totals) == nil &&
			totals.Health.Status == overview.Healthy && (totals.Lanes == nil || totals.Lanes.Value != nil)
	})
	status, anonymous := p.get("/")
	require.Equal(t, http.StatusOK, status)
	require.NotRegexp(t, "private-relay|127.0.0.1|"+r.name, anonymous)
	require.Zero(t, p.stop())
	return v, page
}

func TestConsoleOverview_ShowsTrafficLanesAndConsumers(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		r.ownTable()
		v, _ := checkOverview(t, r, nil)
		require.Equal(t, "private-relay", v.Lanes.Value.Relays[0].Name)
		require.Equal(t, v.Lanes.Value.Total, v.Lanes.Value.Relays[0].Lanes)
		require.Nil(t, v.Log)
	})
}

func TestConsoleOverview_ShowsLogLag(t *testing.T) {
	eachLogRelay(t, nil, func(t *testing.T, r *rig) {
		r.ownTable()
		v, page := checkOverview(t, r, func(p *process) { p.awaitLog(readingLog) })
		require.NotNil(t, v.Log.Value.Position)
		require.Contains(t, page, "Behind by")
	})
}

func TestConsoleOverview_WithoutLanes(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for claim, server := range map[string]string{"rows": onMySQL, "single": onPostgres} {
		t.Run(claim, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, server)
			r.articleTable()
			r.set("relay.claim", claim)
			r.set("relay.delivery", "at-least-once")
			v, _ := checkOverview(t, r, nil)
			require.Nil(t, v.Lanes)
		})
	}
}

func TestConsoleOverview_CountsAMappedTableWithoutKafka(t *testing.T) {
	eachAdminLayout(t, nil, func(t *testing.T, r *rig, _ adminLayout) {
		r.set("kafka.bootstrap.servers", hangUpAddress(t))
		r.ok("schema", "apply")
		r.fillBox(7)
		p := r.start("run")
		var v overview.Overview
		r.await("the backlog and the outage", func() bool {
			_, body := p.get("/api/v1/overview")
			return json.Unmarshal([]byte(body), &v) == nil && v.Backlog.Value != nil && v.Kafka.State == overview.Failed
		})
		require.EqualValues(t, 7, v.Backlog.Value.Pending.Value)
		require.Equal(t, overview.Reason{Code: "kafka_down", Severity: overview.Critical}, v.Health.Reasons[0])
	})
}
