package e2e

import (
	"encoding/json"
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/ops"
)

func TestEachInvalidTopicIsACauseOfItsOwn(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(4, 4)
		topics := map[string]string{"e1": "b/ad", "e2": "payment events", "e3": "B/ad", "e4": "b%ad"}
		for id, topic := range topics {
			r.exec("UPDATE outbox_events SET topic = '" + topic + "' WHERE event_id = '" + id + "'")
		}
		api := r.startActionsAPI()
		r.awaitCount("status = 'DEAD'", 4)
		all := api.call("GET", "actions/retry?status=DEAD&to_topic="+r.name, "")
		_, preview := api.send("GET", "actions/retry?status=DEAD", "")
		require.Contains(t, string(preview),
			`"topics":[{"topic":"B/ad","count":1},{"topic":"b%ad","count":1},{"topic":"b/ad","count":1},{"topic":"payment events","count":1}]`)
		_, said, _ := r.run("events", "retry", "--status", "DEAD", "--to-topic", r.name, "--dry-run")
		require.Contains(t, said, `different topics ("B/ad", "b%ad", "b/ad", "payment events")`)
		require.Equal(t, 4, all.Count)

		var failures ops.Failures
		_, text := api.send("GET", "failures", "")
		require.NoError(t, json.Unmarshal(text, &failures))
		require.Len(t, failures.Causes, 4)
		for i, c := range failures.Causes {
			require.Equal(t, topics[c.Examples[0].EventID], c.Topic)
			if action := "retry?status=FAILED,DEAD&to_topic=" + r.name + "&error=" + url.QueryEscape(c.Match); i%2 == 0 {
				api.act(action, 1)
			} else {
				require.Contains(t, r.paste(api.call("GET", "actions/"+action, "").Command), "1 retried")
			}
			r.awaitCount("status = 'SENT'", i+1)
			require.Equal(t, 3-i, r.count("status = 'DEAD' AND topic <> '"+r.name+"'"))
		}
	})
}

func TestReplayThatCannotCarryItsAgeNeedsConsent(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string][][2]string{
		"no headers column": {{"outbox.preset", "article-postgres"}, {"outbox.columns.headers", "-"}},
		"no created_at":     {{"outbox.preset", "article-postgres"}, {"outbox.columns.created_at", "-"}},
		"denied header":     {{"record.headers.deny", "postrider_*"}},
	} {
		t.Run(name, func(t *testing.T) {
			onlyOn(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
				r.ownTable()
				r.insert(1, 1)
				r.set("outbox.table", "outbox_events")
				for _, setting := range settings {
					r.set(setting[0], setting[1])
				}
				api := r.startActionsAPI()
				r.awaitCount("status = 'SENT'", 1)

				for _, flag := range []string{"--yes", "--dry-run"} {
					_, said, code := r.run("events", "replay", "e1", flag)
					require.Equal(t, 2, code, said)
					require.Contains(t, said, "--no-header")
				}
				api.call("GET", "events", "")
				status, text := api.send("GET", "actions/replay?id=e1", "")
				require.Equal(t, http.StatusBadRequest, status)
				require.Contains(t, string(text), `"code":"no_header_required"`)
				require.Empty(t, r.auditEntries())

				job := api.act("replay?id=e1&no_header=true", 1)
				r.awaitCount("status = 'SENT'", 1)
				require.Contains(t, r.paste(job.Command), "1 queued")
				r.awaitCount("status = 'SENT'", 1)
				require.Equal(t, map[string][]string{"k0": {"e1", "e1", "e1"}}, r.published())
				for _, entry := range r.auditEntries() {
					require.Contains(t, string(entry.Selection), "no_header")
				}
			})
		})
	}
}

func TestConsoleShowsWhoDiscardedAnEventWithTheCommand(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onMySQL}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(1050, 1050)
		r.exec("UPDATE outbox_events SET status = 'DEAD', last_error = 'too large', next_retry_at = '2099-01-01 00:00:00'")
		r.ok("events", "discard", "--status", "DEAD", "--yes", "--by", "bob", "--reason", "100% 测试")
		api := r.startActionsAPI()
		for search, entries := range map[string]int{"e1049": 1, "BOB": 1, "0% 测": 1, "e_049": 0, "!": 0} {
			require.Len(t, api.call("GET", "audit?q="+url.QueryEscape(search), "").Entries, entries, search)
		}
		_, event := api.send("GET", "event?id=e1049", "")
		require.Regexp(t, `"discards":.*"actor":"bob".*"reason":"100% 测试"`, string(event))
	})
}
