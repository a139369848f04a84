package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// formatVersion4 is the release that began to store bindings and bookmarks.
const formatVersion4 = "88c3a8a2"

// formatVersion5 is the release that added markers, held records, wait reports and more fields of the binding.
const formatVersion5 = "68e441ea"

// The copy starts first, so only what the release has stored can tell it from the original.
func TestUpgrade_ReadsTheBinding(t *testing.T) {
	eachReleaseSince(t, formatVersion4, func(t *testing.T, rel *release) {
		for name, c := range map[string]struct {
			claim, always  string
			offsetsExpired bool // Only the record in the control topic is left.
		}{
			"lanes":           {claim: "lanes", always: onSQLite},
			"expired offsets": {claim: "lanes", always: onPostgres, offsetsExpired: true},
			"without lanes":   {claim: "single", always: onSQLite},
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				rel.on(t, everyDatabase, c.always, func(t *testing.T, r *rig) {
					r.set("relay.claim", c.claim)
					r.ownTable()
					want := r.insert(2, 1)
					r.drainLog()
					if c.offsetsExpired {
						r.expireOffsets()
					}
					appendEvents(want, r.insert(2, 1))

					r.upgrade()
					staging := r.copyDatabase(r.name + "_staging")
					require.Contains(t, staging.refusal(5, "run", "--until-drained"), "unique outbox.name")
					r.drainLog()
					require.Equal(t, want, r.published())
				})
			})
		}
	})
}

// With the position in Kafka gone, only the bookmark says which of the log's events are still to be published.
func TestUpgrade_ResumesFromTheBookmark(t *testing.T) {
	eachReleaseSince(t, formatVersion4, func(t *testing.T, rel *release) {
		rel.on(t, everyServer, onMySQL, func(t *testing.T, r *rig) {
			r.useLogOnly()
			r.ownTable()
			r.drainLog()
			want := r.insert(4, 2)
			r.drainLog()
			appendEvents(want, r.insert(4, 2))
			r.exec("DELETE FROM outbox_events") // Only the log has them now.
			r.forgetOutbox()

			r.upgrade()
			require.Equal(t, "source resume", r.drainAfterMove())
			require.Equal(t, want, r.published())
		})
	})
}
