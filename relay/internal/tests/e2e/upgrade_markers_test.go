package e2e

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// eachHeldByRelease runs f with a parked or companion table in which a release has left a dead event. The rig still
// uses that release, so that no relay of the checkout has written a marker or a held record.
func eachHeldByRelease(t *testing.T, kinds, always string, f func(t *testing.T, d dropRig)) {
	eachReleaseSince(t, formatVersion5, func(t *testing.T, rel *release) {
		for kind := range strings.FieldsSeq(kinds) {
			t.Run(kind, func(t *testing.T) {
				t.Parallel()
				servers := map[string][]string{"parked": everyServer, "companion": everyDatabase}[kind]
				rel.on(t, servers, always, func(t *testing.T, r *rig) {
					d := newDropRig(r, kind == "parked")
					d.hold()
					f(t, d)
				})
			})
		}
	})
}

func TestUpgrade_HeldRecordStopsRelaysUntilTheTableIsRestored(t *testing.T) {
	eachHeldByRelease(t, "parked companion", onPostgres, func(t *testing.T, d dropRig) {
		restore := d.dump()
		d.drop()

		d.upgrade()
		require.True(t, d.doctorFindsDrop())
		d.refuses()
		restore()
		d.drainLog()
		d.requirePublished()
		d.empty()
	})
}

// With its events gone, only the marker tells the table from a recreated one.
func TestUpgrade_MarkerVouchesForAnEmptiedTable(t *testing.T) {
	eachHeldByRelease(t, "parked companion", onMySQL, func(t *testing.T, d dropRig) {
		d.empty()
		require.Len(t, d.column("SELECT 1 FROM "+d.tables[0]), map[bool]int{true: 0, false: 1}[d.logOnly])

		d.upgrade()
		require.Empty(t, d.listedIDs("FAILED"), "the marker is not an event")
		d.write(3, d.name)
		d.drainLog()
		d.requirePublished("e1", "e2", "e3")
	})
}

// With the recorded rows gone, only the record's storage shows that this is the same outbox table.
func TestUpgrade_HeldRecordIdentifiesAnEmptiedOutbox(t *testing.T) {
	eachHeldByRelease(t, "parked", "", func(_ *testing.T, d dropRig) {
		d.exec("DELETE FROM box")
		d.drop()

		d.upgrade()
		d.refuses()
	})
}

// A backup from before the marker is recognized by rows that are older than the record.
func TestUpgrade_HeldRecordDatesACompanionWithoutAMarker(t *testing.T) {
	eachHeldByRelease(t, "companion", onSQLite, func(_ *testing.T, d dropRig) {
		d.exec("DELETE FROM box_postrider WHERE row_id LIKE 'marker%'")

		d.upgrade()
		d.exec("UPDATE box_postrider SET updated_at = updated_at + 3600000000") // an hour, in microseconds
		d.refuses()
		d.exec("UPDATE box_postrider SET updated_at = updated_at - 7200000000")
		d.drainLog()
		d.empty()
	})
}

func TestUpgrade_ClearedHeldRecordStopsNothing(t *testing.T) {
	eachHeldByRelease(t, "companion", onSQLite, func(_ *testing.T, d dropRig) {
		d.drop()
		d.ok("lanes", "reset", "--yes")

		d.upgrade()
		d.drainLog()
		d.requirePublished("e1", "e2")
	})
}
