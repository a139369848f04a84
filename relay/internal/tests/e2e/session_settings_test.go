package e2e

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// useZone changes the time zone of the relay's sessions.
func (r *rig) useZone(hoursEast int) {
	if zone := fmt.Sprintf("Etc/GMT%+d", -hoursEast); r.isPostgres() {
		r.exec("ALTER DATABASE " + r.name + " SET timezone = '" + zone + "'")
	} else {
		r.set("outbox.time_zone", zone)
	}
}

func TestRowIdentityDoesNotDependOnTheTimeZone(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
		instant, utc := "TIMESTAMP(3)", "SET time_zone = '+00:00'; "
		if r.server == onSQLite {
			t.Skip("SQLite has no time zones")
		} else if r.isPostgres() {
			instant, utc = "timestamptz", "SET timezone = 'UTC'; "
		}
		r.exec("CREATE TABLE outbox_events (id INT, created_at " + instant + " NOT NULL, event_id TEXT, k TEXT, payload TEXT, headers TEXT, sent_at " + instant +
			" NULL, PRIMARY KEY (id, created_at))")
		for key, value := range map[string]string{"preset": "none", "table": r.table, "columns.id": "id, created_at", "columns.event_id": "event_id", "columns.payload": "payload",
			"columns.headers": "headers", "columns.message_key": "k", "columns.created_at": "created_at", "columns.sent_at": "sent_at", "order_by": "created_at"} {
			r.set("outbox."+key, value)
		}
		insert := func(id int, headers string) {
			r.exec(utc + fmt.Sprintf("INSERT INTO outbox_events VALUES (%d, '2026-01-05 10:00:0%[1]d.250', 'e%[1]d', 'k', '{}', '%s', NULL)", id, headers))
		}
		discarded := func() int {
			return strings.Count(r.ok("events", "list", "--status", "DISCARDED", "-o", "json"), `"event_id"`)
		}

		r.useZone(2)
		insert(1, "broken")
		r.ok("run", "--until-drained")
		r.ok("events", "discard", "e1", "--reason", "test")
		// As 66410a9 stored it.
		r.exec("UPDATE outbox_events_postrider SET row_id = REPLACE(REPLACE(row_id, ' 10:', ' 12:'), '+00', '+02')")
		require.Equal(t, 1, discarded())

		insert(2, "broken")
		r.ok("run", "--until-drained")
		r.useZone(9)
		r.ok("events", "discard", "e2", "--reason", "test")
		r.useZone(-5)
		r.exec("UPDATE outbox_events SET headers = '{}'")
		insert(3, "{}")
		r.ok("run", "--until-drained")
		require.Equal(t, map[string][]string{"k": {"e3"}}, r.published())
		require.Equal(t, 2, discarded())
		require.Contains(t, r.ok("events", "replay", "e3"), "1 ")
	})
}

func TestBytesThatAreNoCharacterHoldUpNothing(t *testing.T) {
	t.Parallel()
	for _, encoding := range []string{"SQL_ASCII", "WIN1252", "EUC_JP"} {
		for _, mode := range []string{"mark", "mapped", "leave"} {
			t.Run(encoding+"/"+mode, func(t *testing.T) {
				if mode != "mark" && encoding != "WIN1252" {
					tier.Full(t)
				}
				t.Parallel()
				r := newRig(t, onPostgres)
				database, admin := r.name+"_encoded", r.db
				r.exec("CREATE DATABASE " + database + " TEMPLATE template0 LOCALE 'C' ENCODING '" + encoding + "'")
				t.Cleanup(func() { admin.Exec("DROP DATABASE " + database + " WITH (FORCE)") })
				u, err := url.Parse(r.url)
				require.NoError(t, err)
				u.Path = "/" + database
				r.db = testdb.Open(t, u.String()+"&client_encoding=UTF8")
				r.set("database.url", u.String())
				r.ok("schema", "apply", "--payload", "text")
				switch mode {
				case "mapped":
					r.set("outbox.where", "{aggregate_type: Bestellé}")
				case "leave":
					r.set("relay.source", "tail")
					r.set("relay.after_send", "leave")
					r.dropSlotsAtEnd()
					r.ok("run", "--until-drained")
				}
				stored := "caf\xe9\x81"
				if encoding == "EUC_JP" {
					stored = "caf\xa9\xa1"
				}
				odd := fmt.Sprintf(`convert_from('\x%x', '%s')`, stored, encoding)
				r.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload) VALUES
					('é1', 'Bestellé', 'é', 't', '§'), ('e2', 'Bestellé', ` + odd + `, 't', ` + odd + `), ('e3', 'Bestellé', 'k', 't', 'c')`)
				r.ok("run", "--until-drained")
				r.ok("run", "--until-drained")
				got := map[string]string{}
				for _, record := range r.records() {
					got[header(record, "event_id")] += string(record.Key) + "=" + string(record.Value)
				}
				require.Equal(t, map[string]string{"é1": "é=§", "e2": stored + "=" + stored, "e3": "k=c"}, got)
				if mode != "leave" {
					require.Equal(t, 3, r.count("status = 'SENT'"))
					require.Contains(t, r.ok("events", "list", "--status", "SENT"), "e2")
					require.Contains(t, r.ok("events", "list", "--status", "SENT", "--key", "é"), "é1")
				}
			})
		}
	}
}

func TestValuesOfTheWrongTypeHoldUpNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.exec(`CREATE TABLE outbox_events (id INTEGER PRIMARY KEY AUTOINCREMENT, event_id UNIQUE, aggregate_type, aggregate_id, event_type, payload,
		status DEFAULT 'NEW', retry_count DEFAULT 0, next_retry_at, created_at)`)
	for _, c := range []string{"topic", "message_key", "headers", "last_error", "updated_at", "sent_at", "kafka_topic", "kafka_partition", "kafka_offset"} {
		r.set("outbox.columns."+c, "-")
	}
	want := r.insert(3, 3)
	r.exec("UPDATE outbox_events SET retry_count = 'abc', created_at = x'ff', next_retry_at = 'soon' WHERE id = 2")
	r.ok("run", "--until-drained", "--timeout", "1m")
	require.Equal(t, want, r.published())
}
