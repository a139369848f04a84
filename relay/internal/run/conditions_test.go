package run_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/app"
)

// answers holds a pattern for each way of asking how an outbox is.
type answers map[string]string

var conditions = map[string]struct {
	arrange func(*rig)
	want    answers
	alone   answers // It replaces want for a process with only this outbox.
}{
	"waiting for the database": {
		arrange: func(r *rig) { r.cfg["database.url"] = "postgres://u@" + closedPort(r.T) + "/shop" },
		want: answers{
			"livez": "200", "readyz": "503.*waiting for the database: .*refused", "started": "503.*started failed: waiting for the database: ",
			"Ready": ".*waiting for the database: ", "status": "waiting for the database: .*refused", "metric": "starting",
			"overview": `starting critical \[{database_down .*refused`, "list": "down waiting for the database: ",
		},
	},
	"waiting for Kafka": {
		arrange: func(r *rig) { r.cfg["kafka.bootstrap.servers"] = closedPort(r.T) },
		want: answers{
			"livez": "200", "readyz": "200", "started": "503.*started failed: waiting for Kafka: ",
			"Ready": "<nil>", "status": "waiting for Kafka: ", "metric": "starting",
			"overview": `starting critical \[{kafka_down `, "list": "failing waiting for Kafka: ",
		},
	},
	"checking the topics of a slow Kafka": {
		arrange: func(r *rig) {
			cluster := r.kafka("")
			r.cfg["topic"] = "orders"
			cluster.ControlKey(kmsg.DescribeConfigs.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
				cluster.KeepControl()
				return nil, nil, true // The request gets no response.
			})
		},
		want: answers{
			"livez": "200", "readyz": "200", "started": "503", "Ready": "<nil>", "status": "starting$", "metric": "starting",
			"overview": `starting warning \[{relay_not_running }]`, "list": "ok $",
		},
	},
	"running": {
		arrange: func(*rig) {},
		want: answers{
			"livez": "200", "readyz": "200", "started": "200", "Ready": "<nil>", "status": "polling$", "metric": "polling",
			"overview": `polling healthy \[]`, "list": "ok $",
		},
	},
	"standing by": {
		arrange: func(r *rig) { r.startRival() },
		want: answers{
			"livez": "200", "readyz": "200", "started": "200", "Ready": "<nil>", "status": "standby$", "metric": "standby",
			"overview": `standby healthy \[]`, "list": "ok $",
		},
	},
	"standing by, but unable to take over": {
		arrange: func(r *rig) {
			r.startRival()
			r.cfg["relay.claim"], r.cfg["relay.lanes"] = "lanes", "2"
		},
		want: answers{
			"livez": "200", "readyz": "200", "started": "503.*must match", "Ready": "<nil>", "status": "standby$", "metric": "standby",
			"overview": `standby warning \[{lanes_unowned }]`, "list": "ok $",
		},
	},
	"failed": {
		arrange: func(r *rig) {
			require.NoError(r, r.startRival()())
			r.cfg["relay.claim"], r.cfg["relay.lanes"] = "lanes", "2"
		},
		want: answers{
			"livez": "200", "readyz": "503.*failed: .*must match", "started": "503.*started failed: .*must match",
			"Ready": ".*must match", "status": "failed: .*must match", "metric": "starting",
			"overview": `stopped critical \[{relay_not_running failed: .*must match`, "list": "down failed: .*must match",
		},
		alone: notRunning(": .*must match"),
	},
}

// notRunning is what an embedded relay answers once Run has returned.
func notRunning(cause string) answers {
	all := answers{"Ready": "the relay is not running" + cause}
	for _, endpoint := range []string{"livez", "readyz", "started", "status", "metric", "overview"} {
		all[endpoint] = "503 " + all["Ready"]
	}
	return all
}

func TestConditions_ShowOnEveryEndpoint(t *testing.T) {
	t.Parallel()
	for name, c := range conditions {
		for _, listed := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/listed=%t", name, listed), func(t *testing.T) {
				t.Parallel()
				r, want := newRig(t), maps.Clone(c.want)
				r.kafka("")
				r.cfg["outbox.name"], r.cfg["relay.claim"], r.cfg["relay.lanes"] = "shop", "single", "4"
				c.arrange(r)
				r.cfg["http.auth.viewer_token_file"] = tokenFile(t, viewerToken)
				if listed {
					r.cfg["outboxes"] = "[{outbox.name: shop}]"
				} else if delete(want, "list"); c.alone != nil {
					want = c.alone
				}
				e, err := app.Embed(app.EmbedOptions{Settings: r.cfg, Logger: r.opts.Logger})
				require.NoError(t, err)
				requireAnswers(t, e, listed, notRunning(""))

				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				ended := make(chan error, 1)
				go func() { ended <- e.Run(ctx) }()
				requireAnswers(t, e, listed, want)

				cancel()
				require.Equal(t, name == "failed" && !listed, <-ended != nil)
				requireAnswers(t, e, listed, notRunning(""))
			})
		}
	}
}

// startRival returns once another relay works on the rig's table.
func (r *rig) startRival() (end func() error) {
	rival := newRig(r.T)
	rival.cfg = maps.Clone(r.cfg)
	end = rival.start()
	r.write(1)
	r.until("the rival's work", func() bool { return r.count("SENT") == 1 })
	return end
}

// requireAnswers waits until all endpoints agree, because the relay takes a moment to reach its condition.
func requireAnswers(t *testing.T, e *app.Embedded, listed bool, want answers) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		for endpoint, pattern := range want {
			assert.Regexp(c, "(?s)^"+pattern, answerOf(e, listed, endpoint), endpoint)
		}
	}, patience, 50*time.Millisecond)
}

func answerOf(e *app.Embedded, listed bool, endpoint string) string {
	if endpoint == "Ready" {
		return fmt.Sprint(e.Ready())
	}
	path := map[string]string{
		"livez": "/livez", "readyz": "/readyz", "started": "/readyz?started", "status": "/api/v1/status", "metric": "/metrics",
		"overview": "/api/v1/overview", "list": "/api/v1/outboxes",
	}[endpoint]
	if listed && endpoint == "overview" {
		path = "/outboxes/shop" + path
	}
	w := ask(e.Handler(), http.MethodGet, path, "Authorization", "Bearer "+viewerToken)
	var doc struct {
		Relay    struct{ State string }
		Relays   []struct{ State string }
		Outboxes []struct{ Health, Reason string }
		Health   struct {
			Status  string
			Reasons []struct{ Code, Detail string }
		}
	}
	_ = json.Unmarshal(w.Body.Bytes(), &doc)
	switch gauge := regexp.MustCompile(`outbox_source_state{.*state="(\w+)"} 1`).FindStringSubmatch(w.Body.String()); {
	case gauge != nil:
		return gauge[1]
	case len(doc.Relays) > 0:
		return doc.Relays[0].State
	case len(doc.Outboxes) > 0:
		return doc.Outboxes[0].Health + " " + doc.Outboxes[0].Reason
	case doc.Relay.State != "":
		return fmt.Sprintf("%s %s %v", doc.Relay.State, doc.Health.Status, doc.Health.Reasons)
	}
	return fmt.Sprint(w.Code, " ", w.Body)
}
