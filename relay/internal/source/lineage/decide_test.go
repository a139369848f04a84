package lineage

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db/position"
)

func TestDecide_AnotherServerProcessNeedsAKnownAddress(t *testing.T) {
	for _, c := range []struct {
		before, after, known string
		starts               bool
	}{
		{"db1:1", "db1:1", "", true},
		{"db1:1", "db1:1,db2:1", "", true},
		{"db1:1,db2:1", "db2:1", "", true},
		{"db1:1,db2:1", "db2:1,db3:1", "", true},
		{"127.0.0.1:1", "localhost:1", "", true},
		{"localhost:1", "[::1]:1", "", true},
		{"db1:1", "db2:1", "db2", true},
		{"db1:1", "localhost:2", "127.0.0.1:2", true},
		{"db1:1", "b.prod:1", "*.prod", true},
		{"db1:1", "b.staging:1", "*.prod", false},
		{"db1:1", "db1:2", "", false},
		{"db1:1", "db2:1", "db1", false},
		{"127.0.0.1:1", "127.0.0.2:1", "", false},
	} {
		eachClaim(t, func(t *testing.T, w *world) {
			db := newDatabase()
			w.run(db, c.before, "1")
			w.known, w.Record.Origin.Down = c.known, true // An outage of the bound server proves nothing.
			require.Equal(t, Same, w.decide(db, c.after).Relation, c)
			if d := w.decide(db.on("second"), c.after); c.starts {
				require.Equal(t, Successor, d.Relation, c)
				require.NoError(t, d.Refusal, c)
			} else {
				require.Contains(t, diagnosis.As(d.Refusal).Fix.String(), "postrider lanes reset", c)
				require.Contains(t, diagnosis.As(d.Refusal).Fix.String(), `database.known_addresses: "`+c.after, c)
			}
		})
	}
}

func TestDecide_ReadsTheOneDigestOfAHostList(t *testing.T) {
	w, list := newWorld(t), position.Digest("db1:1,db2:1")[:8]
	w.store(Binding{Table: shop, Origin: &position.Origin{Server: "old", Addresses: list}})
	require.NoError(t, w.decide(newDatabase(), "db0:1,db1:1,db2:1").Refusal)
	require.Error(t, w.decide(newDatabase(), "db3:1,db4:1").Refusal)
	w.run(newDatabase(), "db1:1,db2:1")
	require.Contains(t, w.Record.Origin.Addresses, list, "a rollback still finds its address")
	require.NoError(t, w.decide(newDatabase().on("second"), "db2:1").Refusal)
}

func TestDecide_ComparesIdentitiesAndEvents(t *testing.T) {
	const unknown, mysql = "PostgreSQL 0, database shop, table outbox", "MySQL database shop, table outbox"
	keep := func(*database) {}
	prune := func(d *database) { clear(d.rows) }
	for name, c := range map[string]struct {
		before, after, address string
		change                 func(*database)
		want                   Relation
	}{
		"failover with pruned rows": {shop, shop, "db:1", prune, Successor},
		"upgrade":                   {shop, upgraded, "db:1", keep, Successor},
		"upgrade with pruned rows":  {shop, upgraded, "db:1", prune, Another},
		"listed and pruned":         {shop, upgraded, "listed:1", prune, Another},
		"listed dump":               {shop, upgraded, "listed:1", keep, Successor},
		"dump":                      {shop, upgraded, "staging:1", keep, Copy},
		"other name":                {shop, shop + "2", "db:1", keep, Another},
		"other events":              {mysql, mysql, "db:1", func(d *database) { d.differs = true }, Another},
		"fewer privileges":          {mysql + ", made 1", mysql, "db:1", prune, Successor},
		"more privileges elsewhere": {mysql, mysql + ", made 1", "staging:1", prune, Copy},
		"recreated and restarted": {mysql + ", made 1", mysql + ", made 2", "db:1",
			func(d *database) { d.origin, d.rows = position.Origin{Server: "first", Started: 2}, nil }, Successor},
		"no system identifier":               {shop, unknown, "db:1", prune, Successor},
		"no system identifier elsewhere":     {unknown, unknown, "staging:1", keep, Copy},
		"no system identifier, other events": {unknown, shop, "db:1", func(d *database) { d.rows["1"] = event.EventRow{} }, Another},
	} {
		w, db := newWorld(t), newDatabase()
		w.known, db.identity, db.origin.Started = "listed", c.before, 1
		w.run(db, "db:1", "1")
		db = db.on("second")
		db.identity = c.after
		c.change(db)
		d := w.decide(db, c.address)
		require.Equal(t, c.want, d.Relation, name)
		require.Equal(t, c.want > Successor, d.Refusal != nil, name)
		w.confirm(db, c.address)
		require.NoError(t, w.decide(db.on("restarted"), c.address).Refusal, name)
	}
}

func TestDecide_JudgesRunningRelaysByTheirServers(t *testing.T) {
	const file = "SQLite /data/shop.db, table outbox"
	for name, c := range map[string]struct {
		table  string
		theirs *position.Origin
		want   string
	}{
		"same cluster":            {shop, &position.Origin{Server: "mine", Instance: "mine"}, "starts"},
		"same cluster in 0.4.0":   {shop, &position.Origin{Server: "mine"}, "starts"},
		"cluster of another name": {shop, &position.Origin{Server: "mine", Instance: "other"}, "stops"},
		"other server":            {shop, &position.Origin{Server: "other"}, "stops"},
		"other server is down":    {shop, &position.Origin{Server: "other", Down: true}, "starts"},
		"no server":               {shop, nil, "stops"},
		"same file":               {file, &position.Origin{Server: "other", Instance: "mine"}, "starts"},
		"other file":              {file, &position.Origin{Server: "other", Instance: "other"}, "stops"},
		"file in 0.4.0":           {file, &position.Origin{Server: "other"}, "stops"},
	} {
		w, db := newWorld(t), &database{identity: c.table, origin: position.Origin{Server: "mine", Instance: "mine"}}
		w.store(Binding{Relay: "a", Table: c.table, Origin: c.theirs})
		d := w.decide(db, "db:1")
		require.NoError(t, d.Refusal, "%s: the relay has left", name)
		w.Lanes[0].Live, w.Running = true, true
		d = w.decide(db, "db:1")
		require.Equal(t, c.want == "stops", d.Refusal != nil && d.Provisional, name)
	}
}

func TestRebound_ATunnelDoesNotReplaceTheRelaysAddress(t *testing.T) {
	eachClaim(t, func(t *testing.T, w *world) {
		db := newDatabase()
		w.run(db, "db:1", "1")
		w.confirm(db.on("second"), "localhost:1")
		w.run(db.on("third"), "db:1")
		require.Error(t, w.decide(db.on("laptop"), "localhost:1").Refusal)
	})
}

func TestRebound_TheReplacedServerIsRefused(t *testing.T) {
	eachClaim(t, func(t *testing.T, w *world) {
		db := newDatabase()
		w.run(db, "old:1", "1")
		for range 2 {
			w.confirm(db.on("second"), "new:1")
			require.Error(t, w.decide(db, "old:1").Refusal)
		}
		w.run(db.on("second"), "new:1")
		require.Error(t, w.decide(db.on("restarted"), "old:1").Refusal)
	})
}

func TestDecide_KnowsAStandbysAddressFromTheRecord(t *testing.T) {
	w, db := newWorld(t), newDatabase()
	w.run(db, "db:1", "1")
	record := w.start(db, "pooler:1").Binding()
	w.Record = record
	require.NoError(t, w.decide(db.on("second"), "pooler:1").Refusal)

	w.known = "new"
	w.run(db.on("moved"), "new:1")
	w.Record = record
	require.Error(t, w.decide(db.on("second"), "pooler:1").Refusal, "the record is older than the move")
}

func TestDecide_WithoutLanesAnInheritedRowDoesNotMakeProductionTheCopy(t *testing.T) {
	w, production := newWorld(t), newDatabase()
	w.options.NoLanes = true
	production.write("dead")
	production.write("1")
	staging := production.on("second")
	production.publish(nil, "1", time.Second)
	w.run(staging, "staging:1")
	require.NoError(t, w.decide(production, "db:1").Refusal)
	unsent := staging.on("third")
	w.run(staging, "staging:1", "1")
	require.NoError(t, w.decide(production, "db:1").Refusal, "it published that row first")
	require.Error(t, w.decide(unsent, "copy:1").Refusal)
	require.Error(t, w.decide(staging.on("third"), "copy:1").Refusal)
}

func TestMerge_AStandbyKeepsTheLastEventOfThePreviousOwner(t *testing.T) {
	for _, clock := range []time.Duration{0, time.Hour} {
		w, db := newWorld(t), newDatabase()
		w.run(db, "db:1", "1")
		w.Record.Origin.LastAt += clock.Milliseconds()
		standby := w.start(db, "db:1")
		db.write("2")
		backup := db.on("first")
		w.run(db, "db:1", "2")
		standby.Adopt(w.Lanes[0].Binding)
		w.store(standby.Binding())
		require.Equal(t, NoSearch, w.decide(db, "db:1").Search)
		require.Equal(t, MarkProven, w.decide(backup, "db:1").Search)
	}
}

func TestDecide_MarksOnlyWithReceiptsOrAConfirmation(t *testing.T) {
	eachClaim(t, func(t *testing.T, w *world) {
		db := newDatabase()
		w.run(db, "db:1", "1")
		db.write("1")
		require.Equal(t, MarkProven, w.decide(db.on("second"), "db:1").Search)
		w.options.Receipts = false
		require.Equal(t, NameRepeats, w.decide(db.on("second"), "db:1").Search)
		for intent, want := range map[Intent]Search{Rebind: NoSearch, Confirm: MarkConfirmed} {
			_, d := w.ask(db, "db:1", intent)
			require.Equal(t, want, d.Search)
		}
	})
}

func TestDecide_AResetKeepsAResendIfTheLastEventShowsNoRestore(t *testing.T) {
	w, db := newWorld(t), newDatabase()
	w.options.Receipts = false
	w.run(db, "db:1", "1", "2")
	db.write("1")
	_, d := w.ask(db, "db:1", Confirm)
	require.Equal(t, NameRepeats, d.Search)
}
