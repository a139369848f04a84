package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
)

// devWithADeadOrder has the two events of the repair guide. The first is dead, and blocks the second.
func devWithADeadOrder(t *testing.T) *devRun {
	t.Helper()
	d := newRig(t, onSQLite).startDev()
	d.createTopic("Order-events", 3, nil)
	guide := manualPage{text: checkoutFile(t, "docs/operate/repair.md")}
	d.exec(guide.blocks("sql")[0])
	d.awaitCount("status = 'DEAD'", 1)
	return d
}

func TestManual_Repair(t *testing.T) {
	t.Parallel()
	d := devWithADeadOrder(t)
	p := d.manual("docs/operate/repair.md")
	p.shows("events list --status DEAD")
	p.shows("events show")
	p.shows("events retry")
	d.awaitCount("status = 'SENT'", 2)
	// The second offset depends on whether the two events have shared a transaction.
	p.sessions[0] = strings.Replace(p.sessions[0], "@2", "@"+d.column("SELECT kafka_offset FROM outbox_events WHERE id = 2")[0], 1)
	p.shows("events list --key")
	p.shows("events replay")
	p.shows("events audit")
}

func TestManual_Diagnose(t *testing.T) {
	t.Parallel()
	d := devWithADeadOrder(t)
	p := d.manual("docs/operate/diagnose.md")
	p.shows("doctor")
	p.shows("trace order-42-paid")

	d.command("events retry order-42-placed --to-topic Order-events")
	d.awaitCount("status = 'SENT'", 2)
	d.createTopic("inventory.dead", 1, nil)
	offsets := kadm.OffsetsFromRecords(*d.recordsIn("Order-events")[0])
	d.exec("INSERT INTO inbox_events (consumer_group, event_id) VALUES ('inventory', 'order-42-placed')")
	d.await("the commit", func() bool { return d.admin.CommitAllOffsets(t.Context(), "inventory", offsets) == nil })
	d.env = append(d.env, "INVENTORY_URL="+d.at.Database)
	p.shows("trace order-42-placed")

	d.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, status)
		VALUES ('order-43-placed', 'Order', '43', 'OrderPlaced', '{}', 'SENT')`)
	p.shows("verify")

	topics, err := d.admin.ListTopics(t.Context(), "Order-events")
	require.NoError(t, err)
	id := topics["Order-events"].ID
	d.exec(fmt.Sprintf("INSERT INTO inbox_watermarks (consumer_group, stream, record_key, version) VALUES ('inventory', 'position Order-events', '%x:1', 1)", id[:]))
	d.exec("DELETE FROM outbox_events WHERE event_id = 'order-43-placed'")
	d.exec("UPDATE outbox_events SET kafka_offset = 1 WHERE event_id = 'order-42-paid'") // A transaction's marker may or may not precede it.
	p.shows("verify --since 24h --inbox")
}
