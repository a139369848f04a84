package e2e

import (
	"context"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testdb"
)

// Only names, addresses and the number of replicas differ from the page.
func TestManual_ProductionStepsEndWithTwoRelays(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.installKafkaTools()
	owner, err := url.Parse(r.url)
	require.NoError(t, err)
	ownerPassword, _ := owner.User.Password()
	as := func(user *url.Userinfo) string { u := *owner; u.User = user; return u.String() }
	relayRole, appRole, group := r.unprivilegedUser(), r.name+"_app", r.name+".points"
	topic := r.name + ".Order-events"
	r.exec("CREATE ROLE " + appRole + " LOGIN PASSWORD 'pw'")
	t.Cleanup(func() {
		r.exec("DROP OWNED BY " + appRole + "; DROP ROLE " + appRole)
		_, _ = r.admin.DeleteTopics(context.Background(), topic, group+".dead", group+".replay")
	})
	p := r.manual("docs/relay/checklist.md",
		"postgres://postrider_relay@db-${env:STAGE}:5432/shop?sslmode=verify-full", as(url.User(relayRole)),
		"kafka-1:9092,kafka-2:9092,kafka-3:9092", r.brokers, "kafka-1:9092", r.brokers, "kafka-topics.sh", "sh kafka-topics.sh",
		"--replication-factor 3", "--replication-factor 1", "min.insync.replicas=2", "min.insync.replicas=1",
		"0.0.0.0:8080", "127.0.0.1:0", "127.0.0.1:8081", "127.0.0.1:0", "shop-$", "$",
		"postrider_relay", relayRole, "shop_app", appRole, "shop_owner", owner.User.Username())
	binary, err := current()
	require.NoError(t, err)
	require.NoError(t, os.Symlink(binary, filepath.Join(r.dir, "postrider")))
	r.env = []string{"PATH=" + r.dir + ":" + os.Getenv("PATH"), "OWNER_PASSWORD=" + ownerPassword, "RELAY_PASSWORD=pw"}
	steps := p.blocks("sh")
	paste := func(block string) string {
		shell := r.startBinary(func() (string, error) { return "/bin/sh", nil }, "-ec", block)
		require.Zero(t, shell.wait(), "%s%s", block, shell.stdout.String())
		return shell.stdout.String()
	}

	r.saveFile("postrider.yaml", p.blocks("yaml")[0])
	logOps{r}.refuses("STAGE is unset", "config", "validate", "-c", "postrider.yaml")
	r.env = append(r.env, "STAGE="+r.name)
	paste(steps[0])
	r.exec(p.blocks("sql")[0])
	paste(steps[1])
	report := paste(steps[2])
	require.Equal(t, []string{"warning: inbox.unchecked"}, regexp.MustCompile(`(?m)^warning: [\w.-]+`).FindAllString(report, -1), report)

	r.set("config", "postrider.yaml")
	r.set("database.password", "pw")
	for command := range strings.Lines(steps[3]) {
		words := strings.Fields(command)
		r.start(words[1 : len(words)-1]...)
		r.awaitStatusMatching("r1 16 lanes")
	}
	r.awaitStatusMatching("on standby: r2")
	p.shows("status")

	_, err = testdb.Open(t, as(url.UserPassword(appRole, "pw"))).Exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload)
		VALUES ('e1', 'Order', '42', 'OrderPlaced', '{}')`)
	require.NoError(t, err)
	r.awaitCount("status = 'SENT'", 1)
	require.Len(t, r.recordsIn(topic), 1)
	r.ok("events", "replay", "e1", "--yes")
	require.Contains(t, r.ok("events", "audit"), "completed")
}
