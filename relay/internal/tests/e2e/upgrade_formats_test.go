package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// These tests cover the stored formats that came in the same release as mode apply.

// A row tag in the progress records tells a published row from a later one with the same id.
func TestUpgrade_ReadsRowTags(t *testing.T) {
	eachRelease(t, "mode apply", func(t *testing.T, rel *release) {
		for name, always := range map[string]string{"status": onSQLite, "sent time": ""} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				rel.on(t, everyDatabase, always, func(t *testing.T, r *rig) {
					r.idOnlyTable(idOnlyTables[name])
					r.exec("INSERT INTO jobs (id, k, body) VALUES (1, 'k', 'kept'), (2, 'k', 'replaced')")
					allowMarks := rejectMarks(r)
					old := r.start("run")
					old.awaitLog(marksRejected)
					old.Kill()
					allowMarks()
					r.exec("DELETE FROM jobs WHERE id = 2")
					r.exec("INSERT INTO jobs (id, k, body) VALUES (2, 'k', 'new')")
					r.upgrade()
					r.drainLog()
					var values []string
					for _, record := range r.records() {
						values = append(values, string(record.Value))
					}
					require.Equal(t, []string{"kept", "replaced", "new"}, values)
					require.Zero(t, r.count("state = 'NEW' AND done IS NULL"))
				})
			})
		}
	})
}

func TestUpgrade_KeepsScheduledEvents(t *testing.T) {
	eachRelease(t, "mode apply", func(t *testing.T, rel *release) {
		t.Run("outbox", func(t *testing.T) {
			eachScheduler(t, "companion", func(t *testing.T, s scheduler) {
				s.release = rel
				s.write("canceled", time.Now().Add(time.Hour))
				s.write("waiting", time.Now().Add(time.Hour))
				s.drain()
				s.ok("events", "discard", "canceled", "--reason=test", "--yes")
				discarded := s.listedIDs("DISCARDED") // A table that cannot record a discard has deleted the row.
				s.upgrade(unsentEvents, "events list --status SCHEDULED")
				s.write("plain", time.Time{})
				s.drain()
				s.requirePublished("plain")
				s.ok("events", "retry", "waiting")
				s.await("the event to be due", func() bool { return len(s.listedIDs("SCHEDULED")) == 0 })
				s.drain()
				s.requirePublished("plain waiting")
				require.Equal(t, discarded, s.listedIDs("DISCARDED"))
			})
		})
	})
}

func TestUpgrade_KeepsRedirects(t *testing.T) {
	eachRelease(t, "mode apply", func(t *testing.T, rel *release) {
		for name := range misrouted {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				rel.on(t, everyDatabase, map[string]string{"companion": onSQLite}[name], func(t *testing.T, r *rig) {
					r.createMisrouted(name)
					r.set("topic", "${aggregate_type}")
					r.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload)
						VALUES ('e1', 'mis spelled', 'k', 'Created', '{}'), ('e2', '` + r.name + `', 'k', 'Created', '{}')`)
					r.drainLog()
					r.ok("events", "retry", "e1", "--to-topic", r.name)
					r.upgrade() // The listings differ, because 79f214bc showed the topic from before the redirect.
					r.start("run")
					r.await("both events", func() bool { return len(r.records()) >= 2 })
					require.Equal(t, map[string][]string{"k": {"e1", "e2"}}, r.published())
				})
			})
		}
	})
}

func TestUpgrade_ResumesFailoverSlot(t *testing.T) {
	eachRelease(t, "mode apply", func(t *testing.T, rel *release) {
		rel.on(t, []string{onPostgresNewest}, "", func(t *testing.T, r *rig) {
			if r.postgresMajor() < 17 {
				t.Skip("failover slots need PostgreSQL 17")
			}
			slots := func() (names string) {
				require.NoError(t, r.db.QueryRow(`SELECT string_agg(slot_name, ',') FROM pg_replication_slots
					WHERE database = current_database() AND failover`).Scan(&names))
				return names
			}
			r.useLogOnly()
			r.ownTable()
			r.drainLog()
			want, before := r.insert(4, 2), slots()
			r.exec("DELETE FROM outbox_events") // Only the slot has them now.
			r.upgrade("source show")
			r.drainLog()
			require.Equal(t, want, r.published())
			require.Equal(t, before, slots())
		})
	})
}

// sharedPreview repeats a preview until it is in the topic, because released relays keep one that Kafka is slow to take.
func (a actionsAPI) sharedPreview(action string) (plan string) {
	topic := a.r.name + ".console.postrider"
	a.r.await("a shared preview", func() bool {
		plan = a.preview(action)
		ends, err := a.r.admin.ListEndOffsets(a.r.t.Context(), topic)
		return err == nil && ends.Error() == nil && len(ends) > 0 &&
			slices.ContainsFunc(a.r.recordsIn(topic), func(r *kgo.Record) bool { return strings.Contains(string(r.Value), plan) })
	})
	return plan
}

func TestUpgrade_ReadsTheConsolesTopic(t *testing.T) {
	eachRelease(t, "mode apply", func(t *testing.T, rel *release) {
		rel.on(t, []string{onPostgres}, "", func(t *testing.T, r *rig) {
			r.ownTable()
			r.insert(2, 2)
			old := r.startActionsAPI("--set=relay.name=old")
			r.awaitCount("status = 'SENT'", 2)
			finished := old.sharedPreview("replay?id=e1")
			old.call("POST", "jobs", `{"plan": "`+finished+`", "reason": "lost"}`)
			old.awaitJob(finished, "completed")
			previewed := old.sharedPreview("replay?id=e2")
			var was, is any
			old.read("jobs/"+finished, &was)
			if rel != lastRelease { // Only that one shares a fleet with the checkout.
				require.Zero(t, old.stop())
			}

			r.upgrade()
			now := r.startActionsAPI("--set=relay.name=new")
			now.confirm(previewed)
			now.awaitJob(previewed, "completed")
			if rel == lastRelease {
				require.Equal(t, 1, old.awaitJob(previewed, "completed").Done)
			}
			now.awaitJob(finished, "completed")
			now.read("jobs/"+finished, &is)
			require.Empty(t, missingFrom(jsonValues(is), jsonValues(was)))
			r.awaitCount("status = 'SENT'", 2)
			require.Len(t, r.records(), 4)
		})
	})
}

func TestUpgrade_ResumesListedOutboxes(t *testing.T) {
	eachRelease(t, "mode apply", func(t *testing.T, rel *release) {
		rel.on(t, everyDatabase, "", func(_ *testing.T, r *rig) {
			r.set("relay.lanes", "") // A list has its own default.
			r.listOutboxes(r.entry())
			r.ownTable()
			table := eventTable{rig: r}
			table.leaveFailures()
			r.upgrade("events list")
			table.requireResumed()
		})
	})
}

func TestUpgrade_KeepsTheColumnsOfParkedEvents(t *testing.T) {
	eachRelease(t, "mode apply", func(t *testing.T, rel *release) {
		rel.on(t, everyServer, "", func(t *testing.T, r *rig) {
			r.useLogOnly()
			r.ownTable()
			r.exec("ALTER TABLE outbox_events ADD tenant VARCHAR(9) DEFAULT 'acme'")
			r.set("record.headers.add", "[{name: tenant, column: tenant}]")
			eventTable{rig: r}.write("dead!")
			r.drainLog()
			r.upgrade(unsentEvents)
			r.ok("events", "retry", "e1", "--to-topic", r.name)
			r.drainLog()
			require.Len(t, r.records(), 1)
			require.Equal(t, "acme", header(r.records()[0], "tenant"))
		})
	})
}

func TestUpgrade_StaysStoppedAtAGap(t *testing.T) {
	eachRelease(t, "source resume", func(t *testing.T, rel *release) {
		rel.on(t, everyServer, "", func(t *testing.T, r *rig) {
			r.stopAtAGap()
			r.upgrade()
			require.Contains(t, r.refusal(5, "run", "--until-drained"), "source resume")
			want := r.insert(2, 1)
			r.ok("source", "resume", "--yes")
			r.drainLog()
			require.Equal(t, want, r.published())
		})
	})
}

// stopAtAGap has a log-only relay find that a row bypassed the log, and then deletes that row.
func (r *rig) stopAtAGap() {
	r.useLogOnly()
	r.ownTable()
	r.drainLog()
	if r.isPostgres() {
		r.exec("CREATE TABLE copy (LIKE outbox_events INCLUDING ALL)")
		r.exec("ALTER TABLE outbox_events RENAME TO away; ALTER TABLE copy RENAME TO outbox_events")
		r.insert(1, 1)
		r.exec("ALTER TABLE outbox_events RENAME TO copy; ALTER TABLE away RENAME TO outbox_events")
	} else {
		r.exec("CREATE TABLE copy LIKE outbox_events")
		r.insertInto("copy")
		r.exec("RENAME TABLE outbox_events TO away, copy TO outbox_events")
	}
	r.refusal(5, "run", "--until-drained")
	r.exec("DELETE FROM outbox_events")
}
