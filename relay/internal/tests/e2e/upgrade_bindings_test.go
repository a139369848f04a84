package e2e

import (
	"encoding/json"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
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

// eachFormat5Drill runs f for each release since 0.5.0, whose binary prepares the drill for the checkout.
func eachFormat5Drill(t *testing.T, setup string, f func(t *testing.T, d *drill, rel *release)) {
	eachReleaseSince(t, formatVersion5, func(t *testing.T, rel *release) {
		d := newDrill(t, setup, rel)
		d.onPair()
		d.subject = nil
		f(t, d, rel)
	})
}

// No relay has run since the release's command, so only its handover says which server has replaced which.
func TestUpgrade_ReadsTheHandover(t *testing.T) {
	eachFormat5Drill(t, "postgres", func(t *testing.T, d *drill, rel *release) {
		d.relayAndStop()
		successor := d.splitOffCopy()
		successor.release = rel
		successor.ok("lanes", "reset", "--yes")

		successor.upgrade()
		require.Equal(t, stops, d.tryCopy(), "the replaced server, at the relays' address")
		d.pair.servers("down", "b") // After a restart, only the command's address identifies the successor.
		d.pair.servers("up", "b")
		successor.db.SetMaxIdleConns(0)
		require.Equal(t, delivers, successor.resume())
	})
}

// 0.4.0 recorded a list of hosts as one address.
func TestUpgrade_KnowsEachRecordedHost(t *testing.T) {
	tier.Full(t)
	eachFormat5Drill(t, "postgres list", func(t *testing.T, d *drill, _ *release) {
		d.relayAndStop()
		d.restart()
		d.pointAt(ownHost(d))
		require.Equal(t, delivers, d.resume())
	})
}

// The group still lists the member, which after a restart of the database would look like a relay on another server.
func TestUpgrade_ReadsThatAStaticMemberHasStopped(t *testing.T) {
	tier.Full(t)
	eachFormat5Drill(t, "postgres", func(t *testing.T, d *drill, _ *release) {
		d.set("kafka.group.instance.id", "relay-0")
		d.set("relay.session_timeout", "5m")
		require.Zero(t, d.relay().stop())
		d.restart()
		d.set("kafka.group.instance.id", "relay-1")
		d.start("run")
		d.await("the new relay to be admitted beside the stopped member", func() bool {
			groups, err := d.admin.DescribeGroups(t.Context(), d.name+".postrider")
			return err == nil && len(groups[d.name+".postrider"].Members) == 2
		})
	})
}

// Both other tables have the sampled row. Only the sample's time shows that the shard had published it first.
func TestUpgrade_TellsAShardFromACopyByTheSample(t *testing.T) {
	eachReleaseSince(t, formatVersion5, func(t *testing.T, rel *release) {
		rel.on(t, []string{onSQLite}, onSQLite, func(t *testing.T, r *rig) {
			r.set("relay.claim", "single")
			r.ownTable()
			want := r.insert(1, 1)
			r.exec("UPDATE outbox_events SET created_at = " + yearsAgo)
			r.drainLog()

			r.upgrade()
			staging, shard := r.copyDatabase(r.name+"_staging"), r.copyDatabase(r.name+"_shard")
			require.Contains(t, staging.refusal(5, "run", "--until-drained"), "unique outbox.name")
			shard.exec("UPDATE outbox_events SET sent_at = created_at")
			appendEvents(want, shard.insert(1, 1))
			shard.drainLog()
			require.Equal(t, want, r.published())
		})
	})
}

// In a mixed fleet, relays compare their files by instance, and their last events by last_at.
func TestUpgrade_KeepsTheInstanceAndTheTimeOfTheLastEvent(t *testing.T) {
	type origin struct {
		Instance string `json:"instance"`
		LastAt   int64  `json:"last_at"`
	}
	eachReleaseSince(t, formatVersion5, func(t *testing.T, rel *release) {
		rel.on(t, []string{onSQLite}, onSQLite, func(t *testing.T, r *rig) {
			storedBy := func(name string) origin {
				r.set("relay.name", name)
				r.drainLog()
				offsets, err := r.admin.FetchOffsets(t.Context(), r.name+".postrider")
				require.NoError(t, err)
				var stored struct {
					Relay  string `json:"relay"`
					Origin origin `json:"origin"`
				}
				require.NoError(t, json.Unmarshal([]byte(offsets[r.name+".postrider"][0].Metadata), &stored))
				require.Equal(t, name, stored.Relay)
				return stored.Origin
			}
			r.set("relay.lanes", "1")
			r.ownTable()
			r.insert(1, 1)
			before := storedBy("old")
			require.Positive(t, before.LastAt)
			require.Equal(t, runtime.GOOS == "linux", before.Instance != "")

			r.upgrade()
			require.Equal(t, before, storedBy("new"))
		})
	})
}
