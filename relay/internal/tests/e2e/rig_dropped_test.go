package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const droppedReason = "has held rows, and is now missing or new"

// dropRig is an application's table, polled with a companion or relayed in log-only mode.
type dropRig struct {
	*rig
	logOnly bool
	tables  []string // Postrider's
}

// eachDropRig runs f for the kinds "parked" and "companion". Only the subtests named in always run below the full tier.
func eachDropRig(t *testing.T, kinds, always string, f func(*testing.T, dropRig)) {
	t.Parallel()
	for kind := range strings.FieldsSeq(kinds) {
		for _, server := range []string{onPostgres, onMySQL, onMariaDB, onSQLite} {
			if kind == "parked" && server == onSQLite {
				continue
			}
			t.Run(kind+"_"+server, func(t *testing.T) {
				if !slices.Contains(strings.Fields(always), kind+"_"+server) {
					tier.Full(t)
				}
				t.Parallel()
				f(t, newDropRig(newRig(t, server), kind == "parked"))
			})
		}
	}
}

func newDropRig(r *rig, logOnly bool) dropRig {
	d := dropRig{r, logOnly, []string{"box_postrider"}}
	r.table = "box"
	d.createOutbox()
	for key, value := range map[string]string{"preset": "none", "table": "box", "order_by": "id", "columns.id": "id", "columns.event_id": "event_id",
		"columns.payload": "payload", "columns.message_key": "k", "columns.topic": "topic", "columns.created_at": "created_at", "columns.sent_at": "sent_at"} {
		r.set("outbox."+key, value)
	}
	r.set("relay.lanes", "2")
	r.set("relay.session_timeout", "6s")
	if r.dropSlotsAtEnd(); logOnly {
		d.tables = []string{"box_parked", "box_parked_state"}
		r.useMode("log-only")
		r.drainLog()
	}
	return d
}

func (d dropRig) createOutbox() {
	d.exec("CREATE TABLE box (id INTEGER PRIMARY KEY, event_id VARCHAR(20) NOT NULL UNIQUE, k VARCHAR(20), topic VARCHAR(99), payload TEXT, " +
		"created_at TIMESTAMP NULL DEFAULT CURRENT_TIMESTAMP, sent_at TIMESTAMP NULL)")
}

// write adds the event "e<n>" of the key "k".
func (d dropRig) write(n int, topic string) {
	d.exec(fmt.Sprintf("INSERT INTO %s (id, event_id, k, topic, payload) VALUES (%d, 'e%[2]d', 'k', '%s', '{}')", d.table, n, topic))
}

// hold leaves e1 dead, with e2 behind it. Only the guarded table keeps e1 from being published.
func (d dropRig) hold() {
	d.write(1, "not a topic")
	d.write(2, d.name)
	d.drainLog()
	d.correctTopic()
	require.Equal(d.t, []string{"e1"}, d.listedIDs("DEAD"))
}

func (d dropRig) correctTopic() { d.exec("UPDATE box SET topic = '" + d.name + "'") }

// empty sends what hold has left, and removes the parked copies as retention would.
func (d dropRig) empty() {
	d.ok("events", "retry", "e1", "--to-topic", d.name)
	if d.drainLog(); d.logOnly {
		d.exec("DELETE FROM box_parked WHERE status = 'SENT'")
	}
	d.requirePublished("e1", "e2")
}

func (d dropRig) drop() {
	for _, table := range d.tables {
		d.exec("DROP TABLE " + table)
	}
}

// dump returns a function that recreates the tables with their present rows.
func (d dropRig) dump() (restore func()) {
	for _, table := range d.tables {
		d.exec("CREATE TABLE " + table + "_dump AS SELECT * FROM " + table)
	}
	ddl := d.ok("schema", "print")
	return func() {
		d.exec(ddl)
		for _, table := range d.tables {
			overriding := map[bool]string{true: " OVERRIDING SYSTEM VALUE"}[d.isPostgres()]
			d.exec("INSERT INTO " + table + overriding + " SELECT * FROM " + table + "_dump")
		}
		if d.logOnly && d.isPostgres() {
			d.exec("SELECT setval(pg_get_serial_sequence('box_parked', 'id'), 10)")
		}
	}
}

// refuses runs a command, or by default a relay.
func (d dropRig) refuses(args ...string) string {
	d.t.Helper()
	if len(args) == 0 {
		args = []string{"run", "--until-drained"}
	}
	_, log, code := d.run(args...)
	require.Equal(d.t, 5, code, "%v", args)
	require.Contains(d.t, log, droppedReason)
	return log
}

func (d dropRig) requirePublished(ids ...string) {
	d.t.Helper()
	require.Equal(d.t, ids, d.published()["k"])
}

func (d dropRig) doctorFindsDrop() bool {
	stdout, _, _ := d.run("doctor")
	return strings.Contains(stdout, "table.dropped")
}

// with040 runs commands with the last release that has no guard.
func (d dropRig) with040(f func()) {
	if testing.Short() {
		d.t.Skip("builds an earlier release")
	}
	d.release = releases[slices.IndexFunc(releases, func(rel *release) bool { return rel.commit == "88c3a8a2" })]
	defer func() { d.release = nil }()
	f()
}
