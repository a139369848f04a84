//go:build unix

package crash

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
)

// recordDeletes copies each deleted row as it was, so that the checks still cover every event, and a row that was
// pruned too early stays unsettled for good.
func (d *database) recordDeletes(t testing.TB) {
	t.Helper()
	const (
		columns = "id, event_id, message_key, aggregate_id, status, retry_count, last_error, kafka_topic, kafka_partition, kafka_offset"
		trigger = "CREATE TRIGGER record_delete AFTER DELETE ON outbox_events FOR EACH ROW "
		copyRow = `INSERT INTO pruned_events VALUES (OLD.id, OLD.event_id, OLD.message_key, OLD.aggregate_id, OLD.status, OLD.retry_count,
			OLD.last_error, OLD.kafka_topic, OLD.kafka_partition, OLD.kafka_offset)`
	)
	statements := []string{
		"CREATE TABLE pruned_events AS SELECT " + columns + " FROM outbox_events",
		"CREATE VIEW all_events AS SELECT " + columns + " FROM outbox_events UNION ALL SELECT * FROM pruned_events",
	}
	if d.dialect == outbox.Postgres {
		statements = append(statements, "CREATE FUNCTION record_delete() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN "+copyRow+"; RETURN NULL; END $$",
			trigger+"EXECUTE FUNCTION record_delete()")
	} else {
		statements = append(statements, trigger+copyRow)
	}
	for _, statement := range statements {
		_, err := d.Exec(statement)
		require.NoError(t, err, statement)
	}
	d.pruned = true
	t.Cleanup(func() {
		var n int
		if d.QueryRow("SELECT count(*) FROM pruned_events").Scan(&n) == nil {
			t.Logf("%d rows were pruned", n)
		}
	})
}

// events names the relation that holds every event, pruned or not.
func (d *database) events() string {
	if d.pruned {
		return "all_events"
	}
	return "outbox_events"
}
