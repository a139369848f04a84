package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func TestSchema_FollowsOutboxTable(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
		d, other := outbox.Dialect(r.server), r.name+"_App$$"
		if r.server == onSQLite {
			other = "main"
		} else if !r.isPostgres() {
			t.Cleanup(func() { r.exec("DROP DATABASE IF EXISTS " + d.QuoteIdent(other)) })
		}
		r.ownTable() // where earlier releases put the table, whatever outbox.table said
		r.insert(1, 1)
		long := strings.Repeat("x", 62)
		names := []string{other + `."Out.Box ""A"""`, "Order", long + "1", long + "2"}
		if r.server != onSQLite {
			names = append(names, other+".outbox_events")
		}
		var want []string
		r.set("outbox.shares_topics", "true")
		for i, name := range tier.Pick(names[:2], names) {
			r.set("outbox.table", name)
			r.set("outbox.name", fmt.Sprint(r.name, "_", i))
			_, _, code := r.run("schema", "status")
			require.Equal(t, 3, code, name)
			if i%2 == 0 {
				require.Contains(t, r.ok("schema", "apply"), "0001_outbox")
				r.ok("schema", "status")
			}
			r.exec(r.ok("schema", "print", "--dialect", r.server))
			r.ok("schema", "status")
			require.NotContains(t, r.ok("schema", "apply"), "applied")

			event := outbox.Event{ID: fmt.Sprint("n", i), AggregateType: "Order", AggregateID: "k", Type: "Created", Payload: []byte("{}")}
			write := func() error {
				tx, err := r.db.BeginTx(t.Context(), nil)
				require.NoError(t, err)
				defer func() { _ = tx.Rollback() }()
				if err := outbox.New(d, outbox.Options{Table: name}).Write(t.Context(), tx, event); err != nil {
					return err
				}
				return tx.Commit()
			}
			require.NoError(t, write())
			require.ErrorIs(t, write(), outbox.ErrDuplicateEvent)
			r.ok("run", "--until-drained")
			want = append(want, event.ID)
		}
		require.Equal(t, map[string][]string{"k": want}, r.published())
		require.Equal(t, 1, r.count("status = 'NEW'"), "the table under the default name is untouched")

		r.exec("CREATE TABLE orders (id INT)")
		_, stderr, _ := r.run("schema", "apply", "--set", "outbox.table=orders")
		require.Contains(t, stderr, "table orders exists and is not Postrider's")
	})
}

func TestSchema_NewSchemaDoesNotHideTheInbox(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.exec("ALTER DATABASE " + r.name + " SET search_path = app, public")
	r.ownTable()
	r.set("outbox.table", "app.outbox_events")
	r.ok("schema", "apply")
	require.NotContains(t, r.ok("schema", "apply"), "applied")
	r.table = "pg_tables"
	require.Equal(t, 1, r.count("tablename = 'inbox_events'"))
	require.Equal(t, 2, r.count("tablename = 'outbox_events'"))
}
