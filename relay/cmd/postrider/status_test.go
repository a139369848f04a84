package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
)

// TestStatus_Lanes: a person sees who has which lane, by which flow, and when it last got on; a script sees the same,
// and the metrics tell of it too.
func TestStatus_Lanes(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	lanes := []string{"--set", "relay.claim=lanes", "--set", "relay.delivery=exactly-once", "--set", "relay.lanes=4", "--set", "relay.name=till-1"}
	code, out, errOut := d.do(t, append([]string{"status"}, lanes...)...)
	require.Zero(t, code, errOut)
	require.Contains(t, out, "no relay has run this outbox with claim: lanes yet")
	code, out, errOut = postrider(t, "status", "--database-url", d.url, "--set", "http.listen=off")
	require.Zero(t, code, errOut)
	require.Regexp(t, `(?m)^lanes +unknown +no Kafka brokers configured: pass --bootstrap-servers or set kafka.bootstrap.servers$`, out)

	_, out, _ = postrider(t, "status", "--database-url", d.url, "-o", "json")
	require.Contains(t, out, `"lanes_unknown": "no Kafka brokers configured`, "no lanes is another thing than no answer")

	listen := freePort(t)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan string, 1)
	go func() {
		var log strings.Builder
		code := run(ctx, append([]string{"run", "--database-url", d.url, "--bootstrap-servers", d.kafka, "--set", "http.listen=" + listen}, lanes...),
			strings.NewReader(""), io.Discard, &log)
		ended <- fmt.Sprint(code, " ", log.String())
	}()
	d.write(t, order(1, "orders"), order(2, "orders"))
	var doc ops.Status
	require.Eventually(t, func() bool {
		code, out, errOut = d.do(t, append([]string{"status", "-o", "json"}, lanes...)...)
		require.Zero(t, code, errOut)
		doc = ops.Status{}
		require.NoError(t, json.Unmarshal([]byte(out), &doc))
		noted := 0
		for _, l := range doc.Lanes {
			if l.Relay != "till-1" || l.Flow == nil {
				return false
			}
			if l.ProgressAt != nil {
				noted++
			}
		}
		return noted > 0 && doc.Outbox.New.Value == 0
	}, 20*time.Second, 20*time.Millisecond)
	require.Len(t, doc.Lanes, 4)
	require.Nil(t, doc.LanesUnknown)
	for i, l := range doc.Lanes {
		require.EqualValues(t, i, l.Lane)
		require.EqualValues(t, i%2, *l.Flow)
		require.Contains(t, l.Run, "till-1-")
		require.LessOrEqual(t, l.Unmarked, int64(1), "positions are noted with transactions, and every few seconds")
	}
	code, out, errOut = d.do(t, append([]string{"status"}, lanes...)...)
	require.Zero(t, code, errOut)
	require.Regexp(t, `(?m)^relays +1 +till-1 4 lanes$`, out)
	require.Regexp(t, `(?m)^lane 0 +till-1 +at 127\.0\.0\.1\S*, flow 0`, out)
	require.Regexp(t, `(?m)^lane [0-3] +till-1 +at 127\.0\.0\.1\S*, flow [01], no backlog, last progress [0-9.]+m?s ago$`, out)
	_, out, _ = d.do(t, append([]string{"status", "--set", "http.listen=" + listen}, lanes...)...)
	require.Regexp(t, `(?m)^relay +\w+ +at `+regexp.QuoteMeta(listen)+`: \d+ in flight`, out, "the line is about one relay, which may be a standby")

	metrics := get(t, "http://"+listen+"/metrics")
	for _, want := range []string{"outbox_lanes_owned 4", "outbox_fenced_total 0", "outbox_reclaimed_total 0", "outbox_takeover_seconds_count 1"} {
		require.Contains(t, metrics, want+"\n")
	}
	require.Regexp(t, `(?m)^outbox_rebalances_total [1-9]`, metrics)

	stop()
	text := <-ended
	require.True(t, strings.HasPrefix(text, "0 "), text)
	require.Equal(t, 1, strings.Count(text, "lanes assigned"), "a line for each change of who has lanes: %s", text)
	require.Equal(t, 1, strings.Count(text, "lanes released"))
	code, out, errOut = d.do(t, append([]string{"status"}, lanes...)...)
	require.Zero(t, code, errOut)
	require.Regexp(t, `(?m)^relays +0 +4 lanes unassigned$`, out)
	require.Regexp(t, `(?m)^lane 0 +unassigned +.*last owner till-1$`, out)

	for n := range 5 {
		d.write(t, order(10+n, "orders")) // of two keys
	}
	_, out, errOut = d.do(t, append([]string{"status", "-o", "json"}, lanes...)...)
	doc = ops.Status{}
	require.NoError(t, json.Unmarshal([]byte(out), &doc), errOut)
	for key, n := range map[string]int64{"ORD-0": 3, "ORD-1": 2} {
		l := doc.Lanes[event.LaneOf(key, 4)]
		require.Equal(t, &event.Count{Value: n, Exact: true}, l.Waiting, "%s waits in lane %d", key, l.Lane)
		require.Less(t, l.OldestWaitingAge, 60.0)
	}
	_, out, _ = d.do(t, append([]string{"status"}, lanes...)...)
	require.Regexp(t, `(?m)^lane `+fmt.Sprint(event.LaneOf("ORD-0", 4))+` +unassigned +3 waiting \(oldest \S+\), `, out)
}

func TestStatus_HintsNameNoOutboxWithoutAList(t *testing.T) {
	t.Parallel()
	code, out, errOut := newDesk(t).do(t, "status")
	require.Zero(t, code, errOut)
	require.Regexp(t, "postrider .*events list --status DEAD", out)
	require.NotContains(t, out, "--outbox")
}

// freePort is an address where nobody listens.
func freePort(t *testing.T) string {
	t.Helper()
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, ln.Close())
	return ln.Addr().String()
}

func get(t *testing.T, url string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	require.NoError(t, err)
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(req)
	require.NoError(t, err)
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return string(body)
}

// TestOwners: relays of one name are told apart by their runs.
func TestOwners(t *testing.T) {
	t.Parallel()
	lane := func(name, run string) (l ops.Lane) { l.Relay, l.Run = name, run; return l }
	lanes := []ops.Lane{lane("vm", "vm-1f"), lane("vm", "vm-2a"), lane("till", "till-3c"), lane("vm", "vm-1f"), lane("", "")}
	require.Equal(t, []string{"vm-1f", "vm-2a", "till", "vm-1f", "unassigned"}, owners(lanes))
	n, line := shares(lanes)
	require.Equal(t, 3, n)
	require.Equal(t, 3, relayCount(&ops.Status{Lanes: lanes}))
	require.Equal(t, "till 1 lane, vm-1f 2, vm-2a 1, 1 lane unassigned", line)
	n, line = shares(lanes[:1])
	require.Equal(t, "1 vm 1 lane", fmt.Sprint(n, " ", line))
}

// TestUnmarked: what is always under way is not worth a person's attention.
func TestUnmarked(t *testing.T) {
	t.Parallel()
	now := time.Now()
	ago := func(d time.Duration) *time.Time { at := now.Add(-d); return &at }
	for _, c := range []struct {
		relay string
		count int64
		last  *time.Time
		want  string
	}{
		{"a", 0, ago(time.Hour), ""},
		{"a", 2, ago(time.Second), ""},
		{"a", 2, nil, ""},
		{"a", 2, ago(time.Minute), "about 2 transactions published but not marked as sent (check that the database accepts writes)"},
		{"a", 11, ago(time.Second), "about 11 transactions published but not marked as sent (check that the database accepts writes)"},
		{"", 1, ago(time.Second), "about 1 transaction for the next owner to mark as sent"},
	} {
		var l ops.Lane
		l.Relay, l.Unmarked, l.ProgressAt = c.relay, c.count, c.last
		require.Equal(t, c.want, unmarked(&l, now))
	}
}
