package e2e

import (
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// onFirstBroker returns a rig whose commands use a broker that has never had a group or a transaction.
func onFirstBroker(t *testing.T, properties ...string) *rig {
	broker, r := startACLCluster(t, 1, properties...), newRig(t, onSQLite)
	r.ownTable()
	r.useSettings("relay.create_topics.partitions=1 relay.create_topics.replication_factor=1 kafka.bootstrap.servers=" + broker.open)
	return r
}

func TestFirstBroker_NamesTheReplicationFactorThatIsTooHigh(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{"transaction.state.log.replication.factor", "offsets.topic.replication.factor"} {
		t.Run(setting, func(t *testing.T) {
			t.Parallel()
			r := onFirstBroker(t, setting+"=3")
			r.insert(1, 1)
			relay := r.start("run")
			require.Contains(t, r.refusal(3, "doctor"), "set "+setting+"=1")
			warning := relay.awaitLog("cannot check the control topic yet.*")[0]
			require.Contains(t, warning, "set "+setting+"=1")
			_, status := relay.get("/api/v1/status")
			require.Contains(t, status, setting)
			require.Zero(t, relay.stop())
			if strings.HasPrefix(setting, "transaction") {
				require.Contains(t, warning, "relay.delivery: at-least-once")
				r.set("relay.delivery", "at-least-once")
				r.drainLog()
				require.Equal(t, 1, r.count("status = 'SENT'"))
				r.ok("doctor")
			}
		})
	}
}

func TestFirstBroker_IsNotBlamedBeforeItsFirstTransaction(t *testing.T) {
	t.Parallel()
	r := onFirstBroker(t)
	r.insert(1, 1)
	relay := r.start("run", "--until-drained")
	r.ok("doctor")
	require.Zero(t, relay.wait())
	require.NotContains(t, relay.stderr.String(), "coordinator stays")
}

func TestFirstDatabase_SaysToCreateAMissingRole(t *testing.T) {
	t.Parallel()
	r := newTLSPostgres(t)
	asNobody := []string{"status", "--database-url", r.urlWith(func(u *url.URL) { u.User = url.User(r.name) })}
	require.Contains(t, r.refusal(7, asNobody...), "add the user to the server's pg_hba.conf")
	r.configure("pg_hba.conf", "host all all 127.0.0.1/32 trust\n")
	r.server.run(r.server.new, "pg_ctl", "restart", "-D", "data", "-l", "log", "-m", "fast", "-w")
	_, message, code := r.run(asNobody...)
	require.Equal(t, 7, code)
	require.Contains(t, message, `CREATE ROLE "`+r.name+`" LOGIN`)
	require.NotContains(t, message, "pg_hba.conf")
}

func TestMissingTopic_ListsItsCauseAndShowsOneRemedyALine(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.useSettings("topic=NAME_missing relay.unknown_topic_grace=0s")
	r.insert(1, 1)
	r.drainLog()
	list := r.ok("events", "list")
	require.Contains(t, list, r.name+"_missing")
	require.NotContains(t, list, "kafka-topics.sh")
	require.Contains(t, r.ok("events", "list", "-o", "json"), "kafka-topics.sh")
	for _, command := range []string{"events show e1", "trace e1"} {
		shown, _, _ := r.run(strings.Fields(command)...)
		require.Regexp(t, `\nremedy +if the name is wrong.*\n +if the name is right.*\n +or set relay.create_topics.*\n +then`, shown)
	}
}

// Only the addresses and the name differ from the guide, and its relay exits by itself.
func TestFirstServers_GuideRunsAsWritten(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	guide, err := os.ReadFile(filepath.Join(checkout, "docs/start/dev.md"))
	require.NoError(t, err)
	_, steps, _ := strings.Cut(string(guide), "createdb quickstart\n")
	steps, _, _ = strings.Cut(steps, "```")
	for written, here := range map[string]string{
		"postgres://localhost/quickstart": "'" + r.url + "'",
		"localhost:9092":                  r.brokers,
		"NAME=quickstart":                 "NAME=" + r.name + " POSTRIDER_TOPIC=" + r.name + " POSTRIDER_HTTP_LISTEN=127.0.0.1:0",
		"postrider run":                   "go run ./examples/quickstart write 42; postrider run --until-drained",
	} {
		require.Contains(t, steps, written)
		steps = strings.Replace(steps, written, here, 1)
	}
	path, err := current()
	require.NoError(t, err)
	require.NoError(t, script(`binary=$1; postrider() { "$binary" "$@"; }; `+steps, path))
	require.Len(t, r.published()["42"], 1)
}
