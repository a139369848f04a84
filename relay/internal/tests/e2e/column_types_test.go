package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// inClaimModes runs f with lanes, and with the other claim modes in the full tier.
func inClaimModes(t *testing.T, servers []string, f func(t *testing.T, r *rig)) {
	t.Parallel()
	for _, claim := range []string{"lanes", "single", "rows"} {
		t.Run(claim, func(t *testing.T) {
			if claim != "lanes" {
				tier.Full(t)
			}
			onlyOn(t, servers, func(t *testing.T, r *rig) {
				if r.set("relay.claim", claim); claim != "lanes" {
					r.set("relay.delivery", "at-least-once")
				}
				f(t, r)
			})
		})
	}
}

func TestColumns_UnsignedIDsAndAutoUpdatedTimes(t *testing.T) {
	inClaimModes(t, []string{onMySQL, onMariaDB}, func(t *testing.T, r *rig) {
		r.set("outbox.event_id_prefix", "none")
		r.legacyTable("id BIGINT UNSIGNED AUTO_INCREMENT PRIMARY KEY, aggregate_id VARCHAR(9) DEFAULT 'k', payload TEXT, headers TEXT, last_error TEXT, " +
			"created_at DATETIME DEFAULT '2024-01-01' ON UPDATE CURRENT_TIMESTAMP, " + legacyState)
		ids := []string{"0", "9223372036854775807", "9223372036854775808", "18446744073709551610", "18446744073709551615"}
		for _, id := range ids {
			r.exec("SET sql_mode = CONCAT(@@sql_mode, ',NO_AUTO_VALUE_ON_ZERO'); INSERT INTO outbox_events (id) VALUES (" + id + ")")
		}
		const retried, discarded = "18446744073709551611", "18446744073709551612"
		r.exec("INSERT INTO outbox_events (id, aggregate_id, headers) VALUES (" + retried + ", 'a', '?'), (" + discarded + ", 'b', '?')")
		r.start("run")
		r.awaitCount("status = 'DEAD'", 2)
		r.exec("UPDATE outbox_events SET headers = NULL, created_at = created_at")
		r.ok("events", "retry", retried)
		r.ok("events", "discard", discarded, "--reason", "test", "--yes")
		r.awaitCount("status = 'SENT'", 6)
		require.Equal(t, map[string][]string{"k": ids, "a": {retried}}, r.published())
		require.Equal(t, 1, r.count("last_error LIKE 'discarded:%'"))
		require.Equal(t, 7, r.count("created_at = '2024-01-01'"))
	})
}

func TestColumns_BinaryFieldsAreTheirBytes(t *testing.T) {
	inClaimModes(t, []string{onPostgres, onSQLite, onMySQL, onMariaDB}, func(t *testing.T, r *rig) {
		r.legacyTable("id SERIAL, event_id BYTES UNIQUE, message_key BYTES, aggregate_id VARCHAR(9) DEFAULT 'text', event_type BYTES, " +
			"topic BYTES, payload TEXT, headers TEXT, " + legacyState)
		literal := func(s string) string {
			if r.isPostgres() {
				return fmt.Sprintf(`'\x%x'`, s)
			}
			return fmt.Sprintf("x'%x'", s)
		}
		const held = "\xff\xfe"
		want := map[string][]string{}
		for i, key := range []string{held, held, "order-1", "\xff\xfd", "a\x00b", `\x41`, "text"} {
			id := fmt.Sprint("\xfa", i)
			want[key] = append(want[key], id)
			r.exec(fmt.Sprintf("INSERT INTO outbox_events (event_id, message_key, event_type, topic) VALUES (%s, %s, %s, %s)",
				literal(id), literal(key), literal("Created"), literal(r.name)))
		}
		r.exec("UPDATE outbox_events SET status = 'DEAD' WHERE id = 1; UPDATE outbox_events SET message_key = NULL WHERE id = 7")
		r.start("run")
		r.awaitCount("status = 'SENT' AND id > 2", 5)
		require.NotContains(t, r.published(), held)
		require.Contains(t, r.ok("events", "list", "--key", "order-1", "--type", "Created"), "order-1")
		r.ok("events", "show", want[held][0])
		r.ok("events", "retry", "--key", held, "--status", "DEAD", "--yes")
		r.awaitCount("status = 'SENT'", 7)
		records := r.records()
		require.Equal(t, want, idsByKey(records))
		require.Equal(t, "Created", header(records[0], "event_type"))
	})
}

func TestColumns_WarnsOfWriterInAnotherZone(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		created, due time.Duration
		always       string
	}{"east": {8, 8, onMySQL}, "west": {-5, -5, ""}, "due time only": {0, 8, ""}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachDatabase(t, []string{c.always}, func(t *testing.T, r *rig) {
				if r.server == onSQLite && c.created == 0 {
					t.Skip("on SQLite only created_at is checked")
				}
				r.legacyTable("id SERIAL, created_at DATETIME, " + legacyEvent + ", " + legacyState)
				r.set("outbox.time_zone", "UTC")
				insert := func(id string, created, due time.Duration) {
					at := func(hours time.Duration) string { return time.Now().UTC().Add(hours * time.Hour).Format(time.DateTime) }
					r.exec(fmt.Sprintf("INSERT INTO outbox_events (event_id, created_at, next_retry_at) VALUES ('%s', '%s', '%s')", id, at(created), at(due)))
				}
				const warning = `WARN.*outbox\.time_zone`
				insert("e1", -6, -6)
				p := r.start("run")
				r.awaitCount("status = 'SENT'", 1)
				require.NotRegexp(t, warning, p.stderr.String(), "an old backlog is no sign of another zone")
				insert("e2", c.created, c.due)
				for i := 0; c.created == 0 && i < 20; i++ { // a few delayed rows are scheduled events
					insert(fmt.Sprint("delayed", i), 0, c.due)
				}
				p.awaitLog(warning)
				if c.created > 0 && r.server != onSQLite {
					p.stop()
					r.set("outbox.time_zone", "Asia/Shanghai")
					require.NotRegexp(t, warning, r.drainLog())
					require.Equal(t, 2, r.count("status = 'SENT'"))
				}
			})
		})
	}
}

func TestColumns_WarnsOfLossyCharacterSet(t *testing.T) {
	onlyOn(t, []string{onMySQL, onMariaDB}, func(t *testing.T, r *rig) {
		r.legacyTable("id SERIAL, payload VARCHAR(99) CHARACTER SET utf8mb3 NOT NULL DEFAULT 'é', " + legacyState)
		r.set("outbox.event_id_prefix", "none")
		r.exec("INSERT INTO outbox_events () VALUES ()")
		r.followAdvice(r.drainLog(), `\"payload\" has character set utf8mb3`)
		r.exec("INSERT INTO outbox_events (payload) VALUES ('😀'), (DEFAULT)")
		require.NotContains(t, r.drainLog(), "character set")
		var values []string
		for _, record := range r.records() {
			values = append(values, string(record.Value))
		}
		require.ElementsMatch(t, []string{"é", "😀", "é"}, values)
	})
}
