package table

import (
	"context"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
)

func TestOpen_ReportsAllProblemsAndCreatesNothing(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, "postgres")
	d.exec("CREATE TABLE box (id UUID, status INT, done UUID)")
	o := d.options(event.Table{States: event.States{New: "NEW", Sent: "1"}, Columns: event.Columns{ID: "id", Payload: "id", Status: "status", SentAt: "done"}})
	o.Claim = event.ClaimRows
	_, err := d.tryOpen(o)
	for _, text := range []string{"relay.claim: rows", "outbox.states.new", "mapped as a time", "no unique index", "log tailing", "order_by: none"} {
		require.ErrorContains(t, err, text)
	}
	require.Equal(t, 1, d.count("pg_tables WHERE schemaname = current_schema"))
}

func TestOpen_WarnsOfTiesAndMissingIndexes(t *testing.T) {
	eachServer(t, []string{"postgres"}, func(t *testing.T, d *database) {
		d.createPlain("a1")
		d.exec(plainRow("b1", 10))
		warnings := diagnosis.Strings(d.open(uuidTable).Diagnoses().Warnings())
		require.Len(t, warnings, 1, "a tie between keys does not matter")
		_, index, _ := strings.Cut(warnings[0], "consider: ")
		index = strings.TrimPrefix(index, db.BlocksWriters)
		d.exec(strings.Replace(index, "CONCURRENTLY", "", 1), plainRow("a0", 10)) // it would wait for other tests
		if s := d.open(uuidTable); d.Engine == outbox.SQLite {
			require.Equal(t, []string{"a1", "b1", "a0"}, drain(t, s))
		} else {
			require.Len(t, diagnosis.Strings(s.Diagnoses().Warnings()), 1)
			require.Regexp(t, "tied on n.*log tailing", s.Diagnoses().Warnings()[0].String())
		}
	})
}

func TestOpen_RefusesToDeleteAndResendHistory(t *testing.T) {
	eachServer(t, []string{"sqlite"}, func(t *testing.T, d *database) {
		d.exec("CREATE TABLE box (id CHAR(1) PRIMARY KEY, processed_on {time})", "INSERT INTO box VALUES ('a', {now})")
		_, err := d.tryOpen(d.options(event.Table{AfterSend: "delete", OrderBy: "id", Columns: event.Columns{ID: "id", Payload: "id"}}))
		require.ErrorContains(t, err, `"processed_on" records as sent`)
	})
}

// asReader returns the options for a new user who may only read the plain table.
func (d *database) asReader() event.StoreOptions {
	d.exec("CREATE USER "+d.name+d.pick(" PASSWORD", " IDENTIFIED BY", "")+" 'secret'", "GRANT SELECT ON box TO "+d.name,
		d.pick("GRANT USAGE ON SCHEMA "+d.name+" TO "+d.name, "DO 0", ""))
	d.t.Cleanup(func() { d.exec(d.pick("DROP OWNED BY "+d.name, "DO 0", ""), "DROP USER "+d.name) })
	u, err := url.Parse(d.url)
	require.NoError(d.t, err)
	u.User = url.UserPassword(d.name, "secret")
	o := d.options(uuidTable)
	o.URL = u.String()
	return o
}

func TestOpen_NamesMissingPrivileges(t *testing.T) {
	eachServer(t, []string{"postgres"}, func(t *testing.T, d *database) {
		if d.Engine == outbox.SQLite {
			t.Skip("SQLite has no users")
		}
		d.createPlain("a")
		o := d.asReader()
		o.ReadOnly = true
		s, err := d.tryOpen(o)
		require.NoError(t, err)
		require.Len(t, fetch(t, s, event.Fetch{Limit: 1}).Events, 1)

		o.ReadOnly = false
		_, err = d.tryOpen(o)
		require.ErrorContains(t, err, "GRANT UPDATE (")
		d.exec("GRANT UPDATE (done) ON box TO " + d.name)
		_, err = d.tryOpen(o)
		require.ErrorContains(t, err, "postrider schema apply")
		d.exec(CompanionDDL(d.Engine, "box"), err.Error()[strings.Index(err.Error(), "GRANT"):])
		s, err = d.tryOpen(o)
		require.NoError(t, err)
		require.Equal(t, []string{"a"}, drain(t, s))
	})
}

func TestRowSecurity_NeverPassesForAMissingRow(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, "postgres")
	d.createPlain("a")
	o := d.asReader()
	d.exec(CompanionDDL(d.Engine, "box"), "GRANT ALL ON box, box_postrider TO "+d.name)
	s, err := d.tryOpen(o)
	require.NoError(t, err)
	outs := outcomes(event.StateSent, fetch(t, s, event.Fetch{Limit: 1}).Events...)

	for _, step := range [][3]string{
		{"ALTER TABLE box ENABLE ROW LEVEL SECURITY", "read every event", "read every event"},
		{"CREATE POLICY p ON box FOR SELECT USING (true)", "the mark had no effect", "update every event"},
	} {
		d.exec(step[0])
		_, err = s.Settle(t.Context(), outs)
		require.ErrorContains(t, err, step[1])
		_, err = d.tryOpen(o)
		require.ErrorContains(t, err, step[2])
	}
}

func TestAcquire_BothLayoutsShareTheLocks(t *testing.T) {
	eachServer(t, []string{"sqlite"}, func(t *testing.T, d *database) {
		d.exec("CREATE TABLE box (id {serial}, body TEXT)")
		o := d.options(event.Table{AfterSend: "delete", Columns: event.Columns{ID: "id", EventID: "id", Payload: "body"}})
		o.Table.States = event.States{New: "NEW", Sending: "SENDING", Sent: "SENT", Failed: "FAILED", Dead: "DEAD"}
		o.Claim, o.Lanes = event.ClaimLanes, 4
		other, err := Open(t.Context(), Drivers.Connect, o)
		require.NoError(t, err)
		defer func() { _ = other.Close() }()
		_, err = other.Acquire(t.Context(), nil)
		require.NoError(t, err)
		want, err := other.Identity(t.Context())
		require.NoError(t, err)

		for _, o.Claim = range []event.ClaimMode{event.ClaimSingle, event.ClaimLanes} {
			s, err := d.tryOpen(o)
			require.NoError(t, err)
			ctx, giveUp := context.WithCancel(t.Context())
			_, err = s.Acquire(ctx, func(string) { giveUp() })
			giveUp()
			require.Equal(t, o.Claim == event.ClaimLanes, err == nil, "%s: %v", o.Claim, err)
			identity, err := s.Identity(t.Context())
			require.NoError(t, err)
			require.Equal(t, want, identity)
		}
	})
}
