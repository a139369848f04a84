package table

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
)

// A planner likes to scan a small table. On MySQL, a mark that did so would wait for every uncommitted event.
func TestSettle_DoesNotWaitForAWritersOpenTransaction(t *testing.T) {
	t.Parallel()
	const events = 40
	deleting := func(id string) event.Table {
		return event.Table{AfterSend: "delete", OrderBy: "id", Columns: event.Columns{ID: id, Payload: "payload"}}
	}
	for name, c := range map[string]struct {
		keys  string
		table event.Table
		open  func(*database, event.Table) *Store
	}{
		"delete by integer":    {"PRIMARY KEY (id)", deleting("id"), (*database).open},
		"delete by text":       {"PRIMARY KEY (event_id)", deleting("event_id"), (*database).open},
		"delete by unique key": {"PRIMARY KEY (id), UNIQUE (event_id)", deleting("event_id"), (*database).open},
		"mapped mark":          {"PRIMARY KEY (id)", event.Table{Columns: statusColumns, States: distinctStates}, (*database).open},
		"plain mark":           {"PRIMARY KEY (id)", event.Table{Columns: statusColumns, States: distinctStates}, (*database).openPlain},
	} {
		t.Run(name, func(t *testing.T) {
			eachServer(t, []string{"mysql", "mariadb"}, func(t *testing.T, d *database) {
				if d.Engine == outbox.SQLite {
					t.Skip("SQLite has one writer at a time")
				}
				status := "status VARCHAR(16) DEFAULT 'NEW', tries INT NOT NULL DEFAULT 0, next_at {time}, error VARCHAR(200), "
				if c.table.AfterSend == "delete" {
					status = ""
				}
				d.exec("CREATE TABLE box (id BIGINT NOT NULL, event_id VARCHAR(64) NOT NULL, k VARCHAR(64), payload TEXT NOT NULL, " + status + c.keys + ")")
				if status != "" {
					d.exec("CREATE INDEX box_status ON box (status, id)")
				}
				insert := func(n int) string {
					return fmt.Sprintf("INSERT INTO box (id, event_id, k, payload) VALUES (%d, 'e%[1]d', 'k', '{}')", n)
				}
				for n := range events {
					d.exec(insert(n + 1))
				}
				s := c.open(d, c.table)
				writer, err := d.db.BeginTx(t.Context(), nil)
				require.NoError(t, err)
				defer func() { _ = writer.Rollback() }()
				_, err = writer.Exec(insert(events + 1))
				require.NoError(t, err)

				read := fetch(t, s, event.Fetch{Limit: 100}).Events
				require.Len(t, read, events)
				d.exec("DELETE FROM box WHERE id = 1 AND event_id = 'e1'") // The marks must also find out which row is gone.
				_, err = s.Settle(t.Context(), outcomes(event.StateSent, read...))
				require.NoError(t, err)
				require.Empty(t, fetch(t, s, event.Fetch{Limit: 100}).Events)
			})
		})
	}
}
