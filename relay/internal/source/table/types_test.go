package table

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

func TestRowIDs_OfAnyTypeAreFailedAndMarked(t *testing.T) {
	eachServer(t, []string{"sqlite"}, func(t *testing.T, d *database) {
		const uuid = "eeeeeeee000040008000000000000001"
		blob := func(hex string) string { return fmt.Sprintf(d.pick(`'\x%s'`, "x'%s'", "x'%s'"), hex) }
		for idType, ids := range map[string][]string{
			d.pick("UUID", "BINARY(16)", "BLOB"):                   {d.pick("'"+uuid+"'", blob(uuid), blob(uuid))},
			d.pick("BYTEA", "VARBINARY(20)", "BINARY"):             {blob("00ff2c"), blob("")},
			d.pick("BIGINT", "BIGINT UNSIGNED", "BIGINT"):          {d.pick("-5", "18446744073709551615", "'a,1'"), "9007199254740993", "9007199254740992"},
			d.pick("NUMERIC(30)", "DECIMAL(30)", ""):               {"9007199254740993", "9007199254740992"},
			d.pick("XID8", "CHAR(9) CHARACTER SET latin1", "UUID"): {"'12'", d.pick("'7'", "'é'", "'é'")},
			"{time}": {"'2026-01-05 10:00:00.123456'"},
			"VARCHAR(60)" + d.pick("", " CHARACTER SET utf8mb4", ""): {"''", "'%'", "'a,b'", "'a%2Cb'", "'007'", "'7'", "'NULL'", `'it''s "\\" ? $1 {x}'`, "' 订单💥'", "'%x00'"},
		} {
			for _, key := range []string{"id", "part, id"} {
				d.exec("DROP TABLE IF EXISTS box", fmt.Sprintf("CREATE TABLE box (id %s NOT NULL, part INT NOT NULL, n INT, done {time}, PRIMARY KEY (%s))%s",
					idType, key, d.pick("", "", " WITHOUT ROWID")))
				var want []string
				for n, id := range ids {
					d.exec(fmt.Sprintf("INSERT INTO box VALUES (%s, 1, %d, NULL)", id, n))
					want = append(want, fmt.Sprint(n))
				}
				s := d.open(event.Table{OrderBy: "n", Columns: event.Columns{ID: key, EventID: "n", Payload: "n", SentAt: "done"}})
				settle(t, s, event.StateFailed, fetch(t, s, event.Fetch{Limit: 99}).Events...)
				require.Empty(t, drain(t, s), idType)
				d.exec("UPDATE box_postrider SET next_retry_at = 0")
				settle(t, s, event.StateSent, fetch(t, s, event.Fetch{Limit: 1}).Events...)
				require.Equal(t, strings.Join(want[1:], " "), strings.Join(drain(t, s), " "), "%s (%s)", idType, key)
				require.Zero(t, d.count("box WHERE done IS NULL")+d.count("box_postrider"), idType)
				require.NoError(t, s.Close())
			}
		}
	})
}

func TestMarkers_OfAnyTypeSelectOnlyUnsentRows(t *testing.T) {
	eachServer(t, []string{"sqlite"}, func(t *testing.T, d *database) {
		d.exec(d.pick("CREATE TYPE mood AS ENUM ('todo', 'done')", "DO 0", "SELECT 0"))
		for _, c := range []struct {
			columnType, unsent, sent string
			states                   event.States // empty for a time
			written                  string       // a pattern
		}{
			{"BOOLEAN", "FALSE", "TRUE", event.States{New: "false", Sent: "true"}, "^(1|true)$"},
			{"BIT(1)", d.pick("B'0'", "0", "0"), d.pick("B'1'", "1", "1"), event.States{New: "false", Sent: "true"}, "^1$"},
			{"SMALLINT", "NULL", "-1", event.States{New: "0, NULL", Sending: "SENDING", Sent: "-1"}, "^-1$"},
			{d.pick("mood", "ENUM('todo', 'done')", "TEXT"), "'todo'", "'done'", event.States{New: "todo", Sending: "SENDING", Sent: "done"}, "^done$"},
			{"TIMESTAMP NULL", "NULL", "'2026-01-05 10:00:00'", event.States{}, `^2\d{3}-\d\d-\d\d \d`},
			{"{time}", "'0001-01-01 00:00:00'", "'2026-01-05 10:00:00'", event.States{}, `^2\d{3}-`},
			{"INT NOT NULL", "0", "1767607200", event.States{}, `^\d{10}$`},
			{"BIGINT", "NULL", "1767607200000", event.States{}, `^\d{13}$`},
			{"BIGINT", "NULL", "1767607200000000000", event.States{}, `^\d{19}$`},
			{"VARCHAR(30)", "''", "'2026-01-05T10:00:00Z'", event.States{}, `^2.{9}T.{12}Z$`},
			{"VARCHAR(30)", "NULL", "'2026-01-05 10:00:00'", event.States{}, `^2.{9} \d\d:`},
		} {
			d.exec("DROP TABLE IF EXISTS box", "CREATE TABLE box (id CHAR(5) PRIMARY KEY, owner INT, mark "+c.columnType+", expires {time})",
				fmt.Sprintf("INSERT INTO box VALUES ('old', 1, %s, NULL), ('new', 1, %s, NULL), ('other', 2, %[2]s, NULL)", c.sent, c.unsent))
			table := event.Table{OrderBy: "id", States: c.states, Where: event.ColumnValues{"owner": {new("1")}}, OnSent: event.ColumnValues{"expires": {new("now + 24h")}},
				Columns: event.Columns{ID: "id", Payload: "id", Status: "mark"}}
			clock, ahead := "expires", 24*time.Hour
			if c.states.New == "" {
				table.Columns.Status, table.Columns.SentAt, clock, ahead = "", "mark", "mark", 0
			}
			s := d.open(table)
			require.Equal(t, []string{"new"}, drain(t, s), c)
			require.Empty(t, drain(t, s), c)
			require.NoError(t, s.db.Read(t.Context(), "SELECT "+s.raw("mark")+", "+s.micros(clock)+" FROM box t WHERE id = 'new'", func(v [][]byte) error {
				require.Regexp(t, c.written, string(v[0]))
				require.WithinDuration(t, time.Now().Add(ahead), time.UnixMicro(integer(v[1])), 10*time.Minute, c)
				return nil
			}))
			require.NoError(t, s.Close())
		}
	})
}
