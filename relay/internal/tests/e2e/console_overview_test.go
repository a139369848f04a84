package e2e

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/ops/overview"
	"github.com/postrider/postrider/relay/internal/tier"
)

// checkOverview publishes events, and compares what a viewer and an anonymous visitor see of them.
func checkOverview(t *testing.T, r *rig, before func(*process)) (v overview.Overview, page string) {
	const token = "overview-test-token-0123456789"
	file := filepath.Join(r.dir, "viewer.token")
	require.NoError(t, os.WriteFile(file, []byte(token), 0o600))
	p := r.start("run", "--set", "http.auth.viewer_token_file="+file, "--set", "relay.name=private-relay")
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
	get := func(path string) []byte {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+p.awaitLog(`"http":"([\d.:]+)`)[1]+path, nil)
		require.NoError(t, err)
		request.Header.Set("Authorization", "Bearer "+token)
		response, err := http.DefaultClient.Do(request)
		require.NoError(t, err)
		defer func() { _ = response.Body.Close() }()
		body, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, response.StatusCode, "%s", body)
		return body
	}
	var body []byte
	defer func() { t.Logf("last overview: %s", body) }()
	r.await("a healthy overview", func() bool {
		v, body = overview.Overview{}, get("/api/v1/overview")
		require.NoError(t, json.Unmarshal(body, &v))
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
	page = string(get("/"))
	require.Contains(t, page, r.name+"-behind")
	require.Zero(t, p.stop())

	p = r.start("run", "--set", "relay.name=private-relay")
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
		broker, err := kfake.NewCluster(kfake.NumBrokers(1))
		require.NoError(t, err)
		defer broker.Close()
		broker.Control(func(kmsg.Request) (kmsg.Response, error, bool) {
			broker.KeepControl()
			return nil, io.EOF, true
		})
		r.set("kafka.bootstrap.servers", broker.ListenAddrs()[0])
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
