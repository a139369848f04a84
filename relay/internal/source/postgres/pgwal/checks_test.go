package pgwal

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
)

func (r *rig) tryInit() error {
	_, err := r.log().Init(r.ctx, func([]*event.Event) error { return nil })
	return err
}

func TestMissingPrivilegesComeWithTheirFix(t *testing.T) {
	eachServer(t, plainTable+"; ALTER TABLE outbox ENABLE ROW LEVEL SECURITY", func(r *rig) {
		r.useNewRole("")
		r.fix(r.tryInit(), "schema")
		r.exec("REVOKE SELECT ON outbox FROM $name") // It came with the schema's fix.
		r.fix(r.tryInit(), "REPLICATION", "not published", "SELECT", "row security")
		require.NoError(r, r.tryInit())
		at := r.init()
		r.open(at) // displacing it needs no further privilege
		r.exec(insert(1, 1), "UPDATE outbox SET k = ''")
		require.Equal(r, numbers(1, 1), payloads(r.drain(at)))
	})
}

func TestIncompletePublicationsComeWithTheirFix(t *testing.T) {
	eachServer(t, plainTable+"; ALTER TABLE outbox SET UNLOGGED", func(r *rig) {
		r.fix(r.tryInit(), "unlogged")
		require.NoError(r, r.tryInit())
		changes := []string{"SET (publish = 'update')"}
		if r.value("SELECT current_setting('server_version_num')") >= "150000" {
			changes = append(changes, "SET TABLE outbox WHERE (k = 'a')", "SET TABLE outbox (id)")
		}
		for _, change := range changes {
			r.exec("ALTER PUBLICATION $slot " + change)
			r.fix(r.tryInit(), "all of its inserts")
		}
		r.exec("ALTER TABLE outbox RENAME TO old", plainTable)
		require.ErrorContains(r, r.log().Drop(r.ctx), "serves table old")
		r.fix(r.tryInit(), "serves table old")
		require.NoError(r, r.tryInit())
	})
}

func TestWhatTheWALOmitsIsRefused(t *testing.T) {
	eachServer(t, plainTable+"; CREATE TABLE child () INHERITS (outbox)", func(r *rig) {
		require.ErrorContains(r, r.tryInit(), "inheritance child")
		r.exec("DROP TABLE child; ALTER TABLE outbox DROP k, ADD k text GENERATED ALWAYS AS (upper(payload)) STORED")
		require.ErrorContains(r, r.tryInit(), `column "k" is generated`)
		r.exec("CREATE DOMAIN blob AS bytea; CREATE DOMAIN nested AS blob")
		for _, kind := range []string{"xml", "nested"} {
			r.exec("ALTER TABLE outbox DROP k, ADD k " + kind)
			require.ErrorContains(r, r.tryInit(), "has type "+kind)
		}
		require.Equal(r, "0", r.value("SELECT count(*)"+ourSlot))
		r.options.URL = testdb.Required(r, "POSTRIDER_TEST_PGBOUNCER")
		require.ErrorContains(r, r.tryInit(), "pooler")
	})
}
