package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// tenantNamed returns a rig for a tenant whose table something else creates. It has a topic.
func (r *rig) tenantNamed(suffix string) *rig {
	tenant, _ := r.addTenant(suffix)
	if r.isPostgres() {
		r.exec("DROP SCHEMA " + tenant.name)
	}
	return tenant
}

func (r *rig) renameTenant(from, to *rig) {
	switch {
	case r.isPostgres():
		r.exec("ALTER SCHEMA " + from.name + " RENAME TO " + to.name)
	default:
		for _, table := range r.column("SHOW TABLES FROM " + from.name) {
			r.exec("RENAME TABLE " + from.name + "." + table + " TO " + to.name + "." + table)
		}
	}
}

func TestTenants_RenameDuringADrainRepeatsNothing(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		if r.server == onSQLite {
			t.Skip("a SQLite file cannot be renamed while it is open")
		}
		r.discoverTenants()
		r.set("relay.shutdown_timeout", "2s")
		before, _ := r.addTenant("a")
		r.ownTable()
		after := r.tenantNamed("z")
		want := before.insert(tier.Pick(5000, 20_000), 7)
		// The marks fail from some row on, so the rename always finds events that are published and not marked.
		r.exec("ALTER TABLE " + before.table + " ADD CONSTRAINT no_mark CHECK (event_id NOT LIKE 'e3%' OR status <> 'SENT')")
		relay := r.start("run")
		r.await("unmarked events", func() bool { return len(before.records()) > before.count("status = 'SENT'")+10 })
		r.renameTenant(before, after)
		r.exec("ALTER TABLE " + after.table + " DROP CONSTRAINT no_mark")
		after.awaitCount("status <> 'SENT'", 0)
		require.Equal(t, want, followedBy(before.published(), after.published()))
		relay.awaitLog("the tenant was renamed") // The line follows the marks.
	})
}

func TestTenants_FirstCommandPrintedAfterALogOnlyRenameResumesTheTenant(t *testing.T) {
	eachLogOps(t, []string{onPostgres}, func(t *testing.T, r logOps) {
		r.dropSlotsAtEnd()
		r.discoverTenants()
		before, _ := r.addTenant("a")
		r.ownTable()
		after := r.tenantNamed("z")
		r.drainLog()
		relay := r.start("run")
		want := before.insert(4, 2)
		r.await("the first events", func() bool { return len(before.records()) == 4 })
		r.renameTenant(before, after)
		after.written = before.written
		want = followedBy(want, after.insert(4, 2))

		r.await("an error", func() bool {
			return strings.Contains(relay.stderr.String(), `the others continue","outbox":"`+after.name)
		})
		printed := regexp.MustCompile(`postrider (--outbox [-\w]+ (source|lanes) [-\w ]+)`).FindStringSubmatch(relay.stderr.String())
		require.NotNil(t, printed, relay.stderr.String())
		require.Equal(t, "--outbox "+after.name+" source resume", printed[1], relay.stderr.String())
		r.ok(append(strings.Fields(printed[1]), "--yes")...)
		r.await("the later events", func() bool { return len(before.records())+len(after.records()) >= 8 })
		require.Equal(t, want, followedBy(before.published(), after.published()))
	})
}

func TestTenants_ReusedEventIDsOfADroppedTenantAreNoRename(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		r.discoverTenants()
		dropped, drop := r.addTenant("a")
		r.ownTable()
		dropped.insert(3, 1)
		r.drainLog()
		drop()
		next, _ := r.addTenant("b")
		r.ownTable()
		want := next.insert(3, 1)
		r.drainLog()
		require.Equal(t, want, next.published())
	})
}

func TestTenants_CopyPublishesNothingUntilItIsConfirmed(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{"after_send=mark", "after_send=delete", "claim=single"} {
		t.Run(setting, func(t *testing.T) {
			eachDatabase(t, map[string][]string{"after_send=mark": {onPostgres}}[setting], func(t *testing.T, r *rig) {
				key, value, _ := strings.Cut(setting, "=")
				r.set("relay."+key, value)
				r.listOutboxes(fmt.Sprintf(`{discover.databases: "%s_*", outbox.name: "${tenant}", topic: %[1]s}`, r.name))
				original := r.inDatabase(r.name + "_a")
				original.ok("schema", "apply", "--set=outboxes=[]")
				want := original.insert(2, 1)
				r.drainLog()
				pending := original.insert(2, 1)
				backup := r.name + "_a_backup"
				original.copyDatabase(backup)

				for range 2 { // The finding outlasts the original's rows.
					require.Contains(t, r.refusal(5, "run", "--until-drained"), "is a copy of")
					original.exec("DELETE FROM outbox_events")
				}
				require.Equal(t, followedBy(want, pending), r.published())
				r.ok("lanes", "reset", "--outbox", backup, "--yes")
				r.drainLog()
				require.Equal(t, want, r.published(), "what the topic already has is not repeated")
			})
		})
	}
}

func TestTenants_CopyIsRefusedAfterItsOriginalHasDeletedTheRows(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.set("relay.after_send", "delete")
	r.discoverTenants()
	original, _ := r.addTenant("a")
	r.ownTable()
	want := original.insert(2, 1)
	dump := filepath.Join(t.TempDir(), "dump")
	original.exec("VACUUM INTO '" + dump + "'")
	r.drainLog()
	require.Zero(t, original.count("TRUE"))

	restored, _ := r.addTenant("b")
	require.NoError(t, restored.db.Close())
	require.NoError(t, os.Rename(dump, filepath.Join(r.dir, restored.name)))
	require.Contains(t, r.refusal(5, "run", "--until-drained"), "is a copy of")
	require.Equal(t, want, original.published())
	require.Empty(t, restored.published())
}

func TestTenants_FirstEventOfANewLogOnlyTenantIsPublished(t *testing.T) {
	eachLogOps(t, []string{onPostgres}, func(t *testing.T, r logOps) {
		r.dropSlotsAtEnd()
		r.set("relay.snapshot", "never")
		r.discoverTenants()
		first, drop := r.addTenant("a")
		r.ownTable()
		first.insert(2, 1)
		require.Contains(t, r.drainLog(), "deleted before then is never published")
		require.Empty(t, first.published())

		whileStopped, _ := r.addTenant("b")
		r.ownTable()
		want := whileStopped.insert(1, 1)
		relay := r.start("run")
		r.await("the first event", func() bool { return len(whileStopped.records()) > 0 })
		require.Equal(t, want, whileStopped.published())

		whileRunning, _ := r.addTenant("c")
		r.ownTable()
		want = whileRunning.insert(1, 1)
		r.await("the first event", func() bool { return len(whileRunning.records()) > 0 })
		require.Equal(t, want, whileRunning.published())
		require.Empty(t, first.published())
		if !r.isPostgres() {
			return
		}

		relay.awaitMetric("outbox_abandoned_log_bytes 0")
		drop()
		relay.awaitMetric(`outbox_abandoned_log_bytes [1-9].*`)
		_, warnings, _ := r.run("status")
		require.Contains(t, warnings, "pg_drop_replication_slot")
		report, _, code := r.run("doctor", "-o", "json")
		require.Equal(t, 3, code)
		require.Contains(t, report, "its outbox table was dropped")
	})
}

func TestTenants_TenantThatTwoEntriesProtectDifferentlyIsNotPublished(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite}, func(t *testing.T, r *rig) {
		r.discoverTenants()
		plain, _ := r.addTenant("us")
		contested, _ := r.addTenant("eu")
		r.ownTable()
		want := plain.insert(2, 1)
		contested.insert(2, 1)
		kind := "databases"
		if r.isPostgres() {
			kind = "schemas"
		}
		entry := func(pattern, more string) string {
			return fmt.Sprintf(`{discover.%s: "%s_%s", outbox.name: "${tenant}", topic: "${tenant}"%s}`, kind, r.name, pattern, more)
		}
		r.listOutboxes(entry("*", ""), entry("eu*", `, protect.rules: [{event_type: "*", mask: [card]}]`))
		require.Contains(t, r.refusal(5, "run", "--until-drained"), `mask "card"`)
		require.Equal(t, want, plain.published())
		require.Empty(t, contested.published())
	})
}

func TestOutboxes_DeadLetterPayloadIsMaskedByEveryEntry(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.deadLetterOne()
	show := []string{"deadletters", "show", "e1", "--payload", "--topic", r.name + ".dead"}
	require.Contains(t, r.ok(show...), `"total": 1`)
	r.listOutboxes("{outbox: {name: other, table: other}}", r.entry("protect.rules: [{event_type: Created, drop: [total]}]"))
	require.Contains(t, r.ok(show...), `"total": "***"`)
}

func TestOutboxes_FlagThatAnEntryOverridesStopsAChange(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.insert(1, 1)
	r.backdate("SENT", "TRUE")
	r.listOutboxes(r.entry("retention.sent: 7d"))
	prune := []string{"prune", "--outbox", r.name, "--yes"}
	require.Contains(t, r.refusal(2, append(prune, "--set=retention.sent=9000d")...), "has no effect")
	require.Equal(t, 1, r.count("TRUE"))

	r.set("retention.sent", "9000d")
	require.Contains(t, r.refusal(0, append(prune, "--dry-run")...), "POSTRIDER_RETENTION_SENT has no effect")
	r.ok(append(prune, "--set=retention.sent=7d", "--set=retention.mode=delete")...)
	require.Zero(t, r.count("TRUE"))
}
