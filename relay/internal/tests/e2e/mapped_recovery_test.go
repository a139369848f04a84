package e2e

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// messageTable has random text ids, the key inside the payload and a NULL time for unsent rows.
type messageTable struct {
	*rig
	want map[string][]string
}

func newMessageTable(r *rig) messageTable {
	m := messageTable{r, map[string][]string{}}
	r.table = "messages"
	m.create(r.table)
	for key, value := range map[string]string{"preset": "none", "table": r.table, "order_by": "occurred_on", "columns.id": "id", "columns.payload": "content",
		"columns.message_key": "content$.order", "columns.topic": "topic", "columns.created_at": "occurred_on", "columns.sent_at": "processed_on"} {
		r.set("outbox."+key, value)
	}
	r.set("relay.session_timeout", "6s")
	return m
}

func (m messageTable) create(name string) {
	m.exec("CREATE TABLE " + name + " (id VARCHAR(255) PRIMARY KEY, topic TEXT, content TEXT, occurred_on TIMESTAMP NULL, processed_on TIMESTAMP NULL)")
}

// write uses ids of over 200 characters, which make progress records large.
func (m messageTable) write(n, keys int) {
	var rows []string
	for range n {
		m.written++
		id, key := strings.Repeat(rand.Text(), 9), fmt.Sprint("k", m.written%keys)
		m.want[key] = append(m.want[key], id)
		rows = append(rows, fmt.Sprintf(`('%s', '{"order":"%s"}', '%s')`, id, key, time.Unix(1767607200+int64(m.written), 0).UTC().Format(time.DateTime)))
	}
	for part := range slices.Chunk(rows, 2000) {
		m.exec("INSERT INTO messages (id, content, occurred_on) VALUES " + strings.Join(part, ", "))
	}
}

func (m messageTable) awaitUnsent(n int) { m.awaitCount("processed_on IS NULL", n) }

func (m messageTable) requireExactlyOnce() {
	m.awaitUnsent(0)
	got := m.published()
	require.Len(m.t, got, len(m.want))
	for key, ids := range m.want {
		require.True(m.t, slices.Equal(ids, got[key]), "key %s differs: %d written, %d published", key, len(ids), len(got[key]))
	}
}

func TestMappedRecovery_KilledRelaysDeliverExactlyOnce(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		m := newMessageTable(r)
		r.set("relay.batch", "200")
		r.set("relay.min_active", "2")
		start := func(n int) *process { return r.start("run", "--set", fmt.Sprint("relay.name=relay-", n)) }
		relays := []*process{start(0), start(1)}
		for round := range 3 {
			for _, p := range relays {
				p.awaitLog("lanes assigned")
			}
			before := r.written
			m.write(2000, 40)
			r.await("the drain to begin", func() bool { return r.count("processed_on IS NOT NULL") > before })
			relays[round%2].Kill()
			relays[round%2] = start(round + 2)
		}
		m.requireExactlyOnce()
	})
}

func TestMappedRecovery_DefeatedMarksAreNotResentAfterAKill(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		m := newMessageTable(r)
		create, drop := "CREATE TRIGGER x BEFORE UPDATE ON messages FOR EACH ROW ", "DROP TRIGGER x"
		switch {
		case r.isPostgres():
			r.exec("CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN OLD; END'; " + create + "EXECUTE FUNCTION f()")
			drop += " ON messages"
		case r.server == onSQLite:
			r.exec(create + "BEGIN SELECT RAISE(IGNORE); END")
		default:
			r.exec(create + "SET NEW.processed_on = NULL")
		}
		m.write(1500, 1)
		p := r.start("run")
		p.awaitLog("row cannot be marked")
		p.Kill()
		r.exec(drop)
		r.start("run")
		m.requireExactlyOnce()
	})
}

func TestMappedRecovery_DeadEventBlocksItsKeyAcrossRestarts(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		m := newMessageTable(r)
		m.write(6, 2)
		dead := m.want["k0"][1]
		r.exec("UPDATE messages SET topic = 'not a topic' WHERE id = '" + dead + "'")
		p := r.start("run")
		m.awaitUnsent(2)
		r.awaitCount("id IN (SELECT row_id FROM messages_postrider WHERE state = 'DEAD')", 1)
		p.Kill()

		r.exec("UPDATE messages SET topic = NULL")
		m.write(4, 2)
		r.start("run")
		m.awaitUnsent(4)
		require.Equal(t, m.want["k0"][:1], r.published()["k0"])
		r.ok("events", "retry", dead)
		m.requireExactlyOnce()
	})
}

func TestMappedRecovery_ReplacedTableIsRelayed(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		m := newMessageTable(r)
		r.start("run")
		m.write(10, 2)
		m.awaitUnsent(0)
		m.create("fresh")
		r.exec("ALTER TABLE messages RENAME TO retired; ALTER TABLE fresh RENAME TO messages")
		m.write(10, 2)
		m.requireExactlyOnce()
	})
}

func TestMappedRecovery_RestartBehindAPooler(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	m := newMessageTable(newRig(t, onPostgres))
	m.usePooler()
	m.write(10, 2)
	m.runTwice("run --until-drained")
	m.requireExactlyOnce()
}

func TestMappedRecovery_ARetryThatIsDueAtTheStartIsNotOvertakenInAnotherTopic(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite}, func(t *testing.T, r *rig) {
		m := newMessageTable(r)
		r.ok("schema", "apply")
		m.write(1, 1)
		r.exec("UPDATE messages SET topic = '" + r.name + "-missing'")
		const failed = "id IN (SELECT row_id FROM messages_postrider WHERE state = 'FAILED' AND last_error IS NOT NULL)"
		p := r.start("run")
		r.awaitCount(failed, 1)
		require.Zero(t, p.stop())

		r.exec("UPDATE messages_postrider SET next_retry_at = NULL, last_error = NULL")
		m.write(4, 2)
		r.start("run")
		r.awaitCount(failed, 1)
		r.await("the other key", func() bool { return len(r.published()["k1"]) == 2 })
		require.Empty(t, r.published()["k0"])

		r.exec("UPDATE messages SET topic = NULL")
		m.requireExactlyOnce()
	})
}
