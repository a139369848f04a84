package e2e

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func (r *rig) resetResult(args ...string) (res store.LanesReset) {
	r.t.Helper()
	require.NoError(r.t, json.Unmarshal([]byte(r.ok(append(args, "-o", "json")...)), &res))
	return res
}

// followResetAdvice expects a relay to be refused, and runs the command that its error recommends.
func (r *rig) followResetAdvice() store.LanesReset {
	r.t.Helper()
	_, stderr, code := r.run("run")
	require.Equal(r.t, 5, code)
	command := regexp.MustCompile(`run: postrider ([a-z -]+)`).FindStringSubmatch(stderr)
	require.NotNil(r.t, command, stderr)
	return r.resetResult(strings.Fields(command[1] + " --yes")...)
}

func TestLanesReset_ChangesTheLaneCount(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.set("relay.claim", "lanes")
		r.set("relay.lanes", "3")
		_, _, code := r.run("lanes", "reset")
		require.Equal(t, 2, code, "needs --yes without a terminal")
		require.Zero(t, r.resetResult("lanes", "reset", "--yes").PreviousLanes)
		want := r.insert(20, 7)
		relay := r.start("run")
		r.awaitCount("status = 'SENT'", 20)
		_, _, code = r.run("lanes", "reset", "--yes")
		require.Equal(t, 5, code, "a relay is running")
		require.Zero(t, relay.stop())
		for _, lanes := range []string{"5", "2"} {
			r.set("relay.lanes", lanes)
			want = followedBy(want, r.insert(20, 7))
			r.ok("lanes", "reset", "--dry-run")
			r.followResetAdvice()
			r.ok("run", "--until-drained")
		}
		require.Equal(t, want, r.published())
	})
}

func TestLanesReset_RebindsAndRepairs(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.set("relay.lanes", "2")
	r.ownTable()
	want := r.insert(20, 7)
	r.ok("run", "--until-drained")

	moved := newRig(t, onPostgres)
	r.db = moved.db
	r.set("database.url", moved.url)
	r.ownTable()
	want = followedBy(want, r.insert(30, 7))
	res := r.followResetAdvice()
	require.Contains(t, res.PreviousTable, r.name)
	require.Contains(t, res.Table, moved.name)

	control := r.name + ".postrider"
	client := r.kafkaClient()
	defer client.Close()
	require.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: control, Key: []byte("k"), Value: []byte("hello")}).FirstErr())
	require.Equal(t, 1, r.followResetAdvice().Unreadable)

	_, err := r.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{
		{Name: "cleanup.policy", Value: kadm.StringPtr("delete")}, {Name: "max.message.bytes", Value: kadm.StringPtr("1000")}}, control)
	require.NoError(t, err)
	r.await("the new settings", func() bool { _, _, code := r.run("run", "--until-drained"); return code == 5 })
	r.followResetAdvice()
	r.ok("run", "--until-drained")
	require.Equal(t, want, r.published())
}

func TestLanesReset_MarksWhatAKilledRelayCommitted(t *testing.T) {
	t.Parallel()
	for name, b := range map[string]binary{"current": current, "released": released} {
		t.Run(name, func(t *testing.T) {
			if name == "released" {
				tier.Full(t)
			}
			t.Parallel()
			r := newRig(t, onPostgres)
			r.set("relay.lanes", "3")
			r.set("relay.session_timeout", "6s")
			r.ownTable()
			r.exec("ALTER TABLE outbox_events ADD CONSTRAINT no_marks CHECK (sent_at IS NULL)")
			want := r.insert(200, 7)
			relay := r.startBinary(b, "run")
			r.await("the records", func() bool { return len(r.records()) == 200 })
			relay.Kill()

			r.set("relay.lanes", "2")
			_, stderr, code := r.run("lanes", "reset", "--yes")
			require.Equal(t, 5, code)
			require.Contains(t, stderr, "cannot be marked")
			r.exec("ALTER TABLE outbox_events DROP CONSTRAINT no_marks")
			require.Equal(t, 200, r.resetResult("lanes", "reset", "--dry-run").Unmarked)
			require.Zero(t, r.count("status = 'SENT'"))
			require.Equal(t, 200, r.followResetAdvice().Unmarked)
			require.Equal(t, 200, r.count("status = 'SENT' AND kafka_offset IS NOT NULL"))
			want = followedBy(want, r.insert(20, 7))
			r.ok("run", "--until-drained")
			require.Equal(t, want, r.published())
		})
	}
}
