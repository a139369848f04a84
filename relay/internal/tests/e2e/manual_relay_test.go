package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
)

// newRelayGuideRig has a broker of its own, so that it can use the manual's outbox name and topic.
func newRelayGuideRig(t *testing.T) *rig {
	r := newRig(t, onSQLite).startDev("--no-relay").rig
	r.set("kafka.bootstrap.servers", r.brokers)
	r.set("outbox.name", "shop")
	r.set("topic", "")
	r.createTopic("Order-events", 1, nil)
	return r
}

func (r *rig) awaitStatusMatching(pattern string) {
	r.await("a status matching "+pattern, func() bool {
		stdout, _, _ := r.run("status")
		return regexp.MustCompile(pattern).MatchString(stdout)
	})
}

func TestManual_RelayRunsAloneAndWithAStandby(t *testing.T) {
	t.Parallel()
	r := newRelayGuideRig(t)
	p := r.manual("docs/relay/running.md")
	r.set("config", r.saveFile("postrider.yaml", p.blocks("yaml")[0]))
	r.manual("docs/relay/kafka.md").shows("config validate")
	p.shows("schema apply")
	r.exec(p.blocks("sql")[0])
	p.shows("run --dry-run")
	active := r.start("run", "--set", "relay.name=r1")
	r.awaitCount("status = 'SENT'", 1)
	r.awaitStatusMatching("r1 16 lanes")
	p.shows("status")

	p = r.manual("docs/relay/replicas.md")
	standby := r.start("run", "--set", "relay.name=r2")
	r.awaitStatusMatching("r1 16 lanes; on standby: r2")
	p.shows("status")
	require.Zero(t, standby.stop())
	require.Zero(t, active.stop())
	p.shows("lanes reset")
}

// Each text block is the record that the page's row becomes with the settings directly above the block.
func TestManual_RelayWritesEachRecordFormat(t *testing.T) {
	t.Parallel()
	p := (&rig{t: t}).manual("docs/relay/records.md")
	settings, records := append([]string{"{}"}, p.blocks("yaml")...), p.blocks("text")
	require.Len(t, records, len(settings))
	for i, shown := range records {
		t.Run(fmt.Sprint("example ", i), func(t *testing.T) {
			t.Parallel()
			r, payloadType := newRelayGuideRig(t), "bytes"
			switch {
			case strings.Contains(settings[i], "format: avro"):
				r.fakeRegistry().SeedSchema("Order-events-value", 1, 1, sr.Schema{Schema: p.blocks("json")[0]})
				r.set("schema_registry.password", "secret")
			case strings.Contains(settings[i], "format: json-schema"):
				r.fakeRegistry().SeedSchema("Order-events-value", 1, 1, sr.Schema{Schema: `{"required": ["total"]}`, Type: sr.TypeJSON})
			case strings.Contains(settings[i], "payload: expand"):
				payloadType = "text"
			}
			r.set("config", r.saveFile("postrider.yaml", settings[i]))
			r.ok("schema", "apply", "--payload", payloadType)
			r.exec(p.blocks("sql")[0])
			r.ok("run", "--until-drained", "--set", "topic=Order-events")
			published := r.recordsIn("Order-events")
			require.Len(t, published, 1)
			got := recordAsInFormatsGuide(published[0])
			require.True(t, sameOutput(shown, got), "%s shows:\n%s\nbut Kafka has:\n%s", p.name, shown, got)
		})
	}
}

func recordAsInFormatsGuide(record *kgo.Record) string {
	text := fmt.Appendf(nil, "key     %s\n", record.Key)
	for _, h := range record.Headers {
		text = fmt.Appendf(text, "header  %s: %s\n", h.Key, h.Value)
	}
	text = append(text, "value   "...)
	for _, b := range record.Value {
		if b < ' ' || b > '~' {
			text = fmt.Appendf(text, `\x%02x`, b)
		} else {
			text = append(text, b)
		}
	}
	return string(text)
}

func TestManual_RelayPrunesArchivesAndRestores(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.insert(1200, 1)
	r.exec("UPDATE outbox_events SET status = 'SENT', sent_at = '2020-01-01T00:00:00.000Z'")
	p := r.manual("docs/relay/retention.md")
	p.shows("prune --dry-run")

	archives := r.manual("docs/relay/archives.md", "/var/lib/postrider/", "")
	r.ok("prune", "--yes", "-c", r.saveFile("postrider.yaml", archives.blocks("yaml")[0]))
	archives.shows("--dry-run")
	archives.shows("archive restore")

	r.set("database.url", "")
	p.shows("plan")
}

func TestManual_RelayListsPartitions(t *testing.T) {
	t.Parallel()
	p := newRig(t, onPostgres).manual("docs/relay/partitions.md")
	p.set("config", p.saveFile("postrider.yaml", p.blocks("yaml")[0]))
	p.ok("schema", "apply", "--partitioned")
	p.shows("partitions list")
}

func TestManual_RelayPreviewsAChangeOfMode(t *testing.T) {
	t.Parallel()
	p := newRig(t, onPostgres).manual("docs/relay/modes.md")
	p.ownTable()
	p.ok("run", "--until-drained")
	p.set("relay.source", "tail")
	p.set("relay.after_send", "leave")
	p.shows("mode apply --dry-run")
}

func TestManual_RelayListsOutboxes(t *testing.T) {
	t.Parallel()
	p := newRelayGuideRig(t).manual("docs/relay/outboxes.md")
	p.set("outbox.name", "")
	p.set("config", p.saveFile("postrider.yaml", `outboxes:
  - {outbox: {name: shop-eu}}
  - {outbox: {name: billing}, database: {url: "sqlite:billing.db"}}`))
	p.ownTable()
	p.start("run")
	p.awaitStatusMatching(`(\S+ +ok .* 1 *\n){2}`)
	p.shows("status")
}

func TestManual_RelayImportsAConnector(t *testing.T) {
	t.Parallel()
	r := &rig{t: t, dir: t.TempDir(), env: []string{"PATH=/usr/bin:/bin"}}
	p := r.manual("docs/migrate/debezium.md")
	r.saveFile("connector.json", p.blocks("json")[0])
	r.saveFile("worker.properties", p.blocks("properties")[0])
	p.shows("--from-debezium")
	p.shows("cat postrider.yaml")
}
