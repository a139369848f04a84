package parked

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/postrider/postrider/outbox"
)

// Marker is the id of the row that stands in the table while an event's handler runs, on MySQL and MariaDB.
type Marker string

// MarkerOf returns an event's marker.
func (t *Table) MarkerOf(eventID string) Marker {
	return Marker(fmt.Sprintf("%x", sha256.Sum256([]byte(t.group+"\x00"+eventID))))
}

// Mark inserts markers.
func (t *Table) Mark(ctx context.Context, tx outbox.Tx, markers []Marker) error {
	return t.exec(ctx, tx, "mark the event in", "INSERT INTO "+t.Quoted+" (consumer_group, event_id, topic, kafka_partition, kafka_offset) "+
		"VALUES ('', "+literals(markers, ", '', 0, 0), ('', ")+", '', 0, 0) ON DUPLICATE KEY UPDATE topic = topic")
}

// Marked returns those of the markers that have been committed.
func (t *Table) Marked(ctx context.Context, markers []Marker) ([]string, error) {
	return t.read(ctx, "SELECT event_id FROM "+t.Quoted+where(markers))
}

// Unmarking returns one statement that locks only these rows. Left to itself, a server scans a small table, and so waits
// for the markers of other handlers. MariaDB obeys no hint in a DELETE, but can run several in one round trip.
func (t *Table) Unmarking(markers []Marker) string {
	if len(markers) == 1 {
		return "DELETE FROM " + t.Quoted + where(markers)
	} else if t.pool.Dialect == outbox.MySQL {
		return "DELETE /*+ INDEX(m PRIMARY) */ FROM " + t.Quoted + " AS m" + where(markers)
	}
	var each strings.Builder
	for i := range markers {
		each.WriteString(t.Unmarking(markers[i:i+1]) + "; ")
	}
	return "BEGIN NOT ATOMIC " + each.String() + "END"
}

func where(markers []Marker) string {
	return " WHERE consumer_group = '' AND event_id IN (" + literals(markers, ", ") + ")"
}

// literals spares the round trip that arguments would cost the driver.
func literals(markers []Marker, separator string) string {
	quoted := make([]string, len(markers))
	for i, m := range markers {
		quoted[i] = "'" + string(m) + "'"
	}
	return strings.Join(quoted, separator)
}
