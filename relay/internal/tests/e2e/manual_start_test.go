package e2e

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestManual_ReadmesInsertIsPublished(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	dev := r.start(r.devArgs("--database-url", r.url)...)
	dev.awaitOutput("Ctrl-C")
	p := r.manual("README.md")
	r.exec(p.blocks("sql")[0])
	require.Contains(t, p.text, dev.awaitOutput(`published CustomerRegistered.*\n`)[0])
}

func TestManual_ShowsARowAndItsRecord(t *testing.T) {
	t.Parallel()
	d := newRig(t, onSQLite).startDev()
	p := d.manual("docs/start/how-it-works.md")
	d.exec("CREATE TABLE orders (no text, sku text)")
	d.exec(p.blocks("sql")[0])
	d.awaitCount("status = 'SENT'", 1)
	record := d.recordsIn("Order-events")[0]
	got := fmt.Sprintf("topic %s\npartition %d\noffset %d\nkey %s\nvalue %s\nheaders ", record.Topic, record.Partition, record.Offset, record.Key, record.Value)
	for _, h := range record.Headers {
		got += fmt.Sprintf("%s: %s\n", h.Key, h.Value)
	}
	require.True(t, sameOutput(p.blocks("text")[0], got), got)
	p.shows("events list")
}

func TestManual_RoutesSendEventsWhereTheGuideSays(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.set("topic", "")
	p := r.manual("docs/relay/topics.md")
	r.saveFile("postrider.yaml", p.blocks("yaml")[0])
	r.exec(p.blocks("sql")[0])
	p.shows("--dry-run")
	for _, settings := range p.blocks("yaml") {
		r.ok("config", "validate", "-c", r.saveFile("postrider.yaml", settings))
	}
}
