package lineage

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db/position"
	"github.com/postrider/postrider/relay/internal/text/hostpattern"
)

const (
	shop     = "PostgreSQL 1, database shop, table outbox"
	upgraded = "PostgreSQL 2, database shop, table outbox"
)

var written = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// database is a Table in memory.
type database struct {
	identity string
	origin   position.Origin
	rows     map[string]event.EventRow
	differs  bool
}

func newDatabase() *database {
	return &database{identity: shop, origin: position.Origin{Server: "first"}, rows: map[string]event.EventRow{}}
}

// on returns the same data in another server process. That can be a restart, a replica or a copy.
func (d *database) on(server string) *database {
	return &database{identity: d.identity, origin: position.Origin{Server: server}, rows: maps.Clone(d.rows)}
}

func (d *database) write(id string) {
	d.rows[id] = event.EventRow{Event: event.Event{Row: event.RowID(id), ID: "e" + id, State: event.StateNew, CreatedAt: written, Age: time.Hour}}
}

// publish sends a row when it has the given age. site is nil for a release that records nothing.
func (d *database) publish(site *Site, id string, age time.Duration) {
	d.write(id)
	row := d.rows[id]
	if site != nil {
		site.Sent(&row.Event, event.Receipt{}, age, 0)
	}
	row.State, row.SentAt = event.StateSent, written.Add(age)
	d.rows[id] = row
}

func (d *database) Origin(context.Context) (position.Origin, error)            { return d.origin, nil }
func (d *database) Contradicts(context.Context, position.Origin) (bool, error) { return d.differs, nil }
func (d *database) Identity(context.Context) (string, error)                   { return d.identity, nil }
func (d *database) Waiting(context.Context) (rows []event.EventRow, _ error) {
	return slices.DeleteFunc(slices.Collect(maps.Values(d.rows)), func(r event.EventRow) bool { return r.State == event.StateSent }), nil
}

func (d *database) Row(_ context.Context, id string) (*event.EventRow, error) {
	if row, ok := d.rows[id]; ok {
		return &row, nil
	}
	return nil, nil
}

func (d *database) Find(_ context.Context, w position.Witness) (Finding, error) {
	switch row, ok := d.rows[w.Row]; {
	case w.Row == "":
	case !ok:
		return Absent, nil
	case position.WitnessOf(w.Row, row.ID, "") != w:
		return Reused, nil
	case row.State != event.StateSent:
		return Unmarked, nil
	}
	return Sent, nil
}

func (d *database) Continues(ctx context.Context, w position.Witness) (bool, error) {
	found, err := d.Find(ctx, w)
	return found == Sent || found == Unmarked, err
}

// world is an outbox name, and the settings of the relays that are started under it.
type world struct {
	t *testing.T
	Stored
	options Options
	known   string
}

func newWorld(t *testing.T) *world {
	return &world{t: t, options: Options{KeepsSent: true, Receipts: true},
		Stored: Stored{Expired: true, Listed: func(context.Context, event.RowID) (bool, error) { return false, nil }}}
}

func eachClaim(t *testing.T, f func(t *testing.T, w *world)) {
	for name, noLanes := range map[string]bool{"lanes": false, "no lanes": true} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.options.NoLanes = noLanes
			f(t, w)
		})
	}
}

func (w *world) ask(db *database, hosts string, intent Intent) (*Site, Decision) {
	known, err := hostpattern.Parse(w.known)
	require.NoError(w.t, err)
	o := w.options
	o.Table, o.Addresses = db, NewAddresses(hosts, strings.Split(hosts, ","), known)
	site := NewSite(db.identity, o)
	_, err = site.Refresh(w.t.Context())
	require.NoError(w.t, err)
	before := site.Binding()
	d, err := Decide(w.t.Context(), site, w.Stored, intent)
	require.NoError(w.t, err)
	require.Equal(w.t, before, site.Binding(), "doctor's question changes nothing, so a relay gets the same answer")
	return site, d
}

func (w *world) decide(db *database, hosts string) Decision {
	_, d := w.ask(db, hosts, Start)
	return d
}

func (w *world) start(db *database, hosts string) *Site {
	w.t.Helper()
	site, d := w.ask(db, hosts, Start)
	require.NoError(w.t, d.Refusal)
	if site.Adopt(d.Bound); site.NoLanes {
		require.NoError(w.t, site.Resample(w.t.Context()))
	}
	return site
}

// run starts a relay, lets it publish some rows, and stops it.
func (w *world) run(db *database, hosts string, rows ...string) {
	w.t.Helper()
	site := w.start(db, hosts)
	for _, id := range rows {
		db.publish(site, id, time.Hour)
	}
	w.store(site.Binding())
}

func (w *world) confirm(db *database, hosts string) {
	site, d := w.ask(db, hosts, Confirm)
	require.NoError(w.t, d.Refusal)
	w.store(site.Rebound(d))
}

func (w *world) store(b Binding) {
	text, err := json.Marshal(b)
	require.NoError(w.t, err)
	w.Record = Binding{}
	require.NoError(w.t, json.Unmarshal(text, &w.Record))
	if !b.NoLanes {
		w.Lanes, w.Expired = []Lane{{Binding: w.Record}}, false
	}
}
