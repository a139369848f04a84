package e2e

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// invoices creates a table whose one row refers to the outbox row with id 1.
func (r *rig) invoices(onDelete string) (remaining func() int) {
	r.t.Helper()
	r.exec("CREATE TABLE invoices (id INT PRIMARY KEY, event BIGINT, FOREIGN KEY (event) REFERENCES outbox_events (id) " + onDelete + ")")
	r.exec("INSERT INTO invoices VALUES (1, 1)")
	return func() (n int) {
		require.NoError(r.t, r.db.QueryRow("SELECT COUNT(*) FROM invoices").Scan(&n))
		return n
	}
}

// refusal runs a command that must fail, and returns its output.
func (r *rig) refusal(code int, args ...string) string {
	r.t.Helper()
	stdout, stderr, got := r.run(args...)
	require.Equal(r.t, code, got, "postrider %v: %s%s", args, stdout, stderr)
	return stdout + stderr
}

func TestConfigInit_KeepsHistoryUntilRetentionIsSet(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(150, 1)
		r.backdate("SENT", "TRUE")
		want := r.insert(3, 1)
		r.ok("config", "init", "postrider.yaml")
		r.ok("run", "-c", "postrider.yaml", "--until-drained")
		require.Equal(t, want, r.published())
		require.Equal(t, 153, r.count("TRUE"))
		require.Contains(t, r.refusal(3, "doctor", "-c", "postrider.yaml"), "postrider -c postrider.yaml prune --dry-run")

		_, stderr, code := r.run("run", "-c", "postrider.yaml", "--until-drained", "--set", "retention.sent=7d")
		require.Zero(t, code)
		require.Regexp(t, `"INFO","msg":"retention deleted.*"rows":150`, stderr)
	})
}

func TestShippedFilesDeleteNothing(t *testing.T) {
	t.Parallel()
	const deleting = `(?m)^\s*(sent|dead): *"?\d+[smhd]|^\s*after_send: *"?delete|^[^#\n]*RETENTION_(SENT|DEAD)`
	for _, dir := range []string{"deploy", "examples"} {
		require.NoError(t, filepath.WalkDir(filepath.Join(checkout, dir), func(path string, e os.DirEntry, err error) error {
			if err == nil && (e.Name() == ".venv" || e.Name() == "target") { // made by running an example
				return filepath.SkipDir
			}
			if err != nil || e.IsDir() || filepath.Ext(path) == ".go" {
				return err
			}
			text, err := os.ReadFile(path)
			require.NotRegexp(t, deleting, string(text), path)
			return err
		}))
	}
}

func TestRetention_RefusesToCascade(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMySQL, onSQLite}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(3, 1)
		r.backdate("SENT", "TRUE")
		invoices := r.invoices("ON DELETE CASCADE")
		r.set("retention.sent", "7d")
		require.Contains(t, r.refusal(5, "prune", "--dry-run"), "invoices")
		require.Contains(t, r.refusal(5, "prune", "--yes", "--set=retention.mode=archive", "--set=retention.archive_dir="+r.dir), "invoices")
		require.Contains(t, r.refusal(3, "doctor"), "table.cascade")
		want := r.insert(1, 1)
		r.ok("run", "--until-drained")
		require.Equal(t, want, r.published(), "relaying continues")
		require.Equal(t, 4, r.count("TRUE"))
		require.Equal(t, 1, invoices())

		require.Equal(t, 3, r.pruned("--yes", "--set=outbox.cascade=allow"))
		require.Zero(t, invoices())
	})
}

func TestRetention_KeepsRowsThatCascadeIndirectly(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*rig){
		"an unsent event refers to an old one": func(r *rig) {
			r.exec("ALTER TABLE outbox_events ADD COLUMN cause BIGINT REFERENCES outbox_events (id) ON DELETE CASCADE")
			if r.server == onMySQL {
				r.exec("ALTER TABLE outbox_events ADD FOREIGN KEY (cause) REFERENCES outbox_events (id) ON DELETE CASCADE")
			}
			r.exec("UPDATE outbox_events SET cause = 1 WHERE id = 2")
		},
		"a trigger deletes": func(r *rig) {
			r.exec("CREATE TABLE notes (event BIGINT)")
			body := "BEGIN DELETE FROM notes WHERE event = OLD.id; END"
			if r.isPostgres() {
				r.exec("CREATE FUNCTION tidy() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN DELETE FROM notes WHERE event = OLD.id; RETURN OLD; END$$")
				body = "EXECUTE FUNCTION tidy()"
			}
			r.exec("CREATE TRIGGER tidy AFTER DELETE ON outbox_events FOR EACH ROW " + body)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachDatabase(t, []string{onPostgres, onMariaDB, onSQLite}, func(_ *testing.T, r *rig) {
				r.ownTable()
				r.insert(2, 1)
				r.backdate("SENT", "id = 1")
				prepare(r)
				require.Contains(r.t, r.refusal(5, "prune", "--dry-run", "--set=retention.sent=7d"), "would also delete")
				r.refusal(5, "prune", "--yes", "--set=retention.sent=7d")
				require.Equal(r.t, 2, r.count("TRUE"))
			})
		})
	}
}

func TestRetention_AdvisesKeepingReferencingRows(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(2, 1)
		r.backdate("SENT", "TRUE")
		r.invoices("")
		require.NotRegexp(t, "drop the|ON DELETE CASCADE", r.refusal(5, "prune", "--yes", "--set=retention.sent=7d"))
	})
}

func TestRetention_WarnsAUserWhoCannotSeeForeignKeys(t *testing.T) {
	onlyOn(t, []string{onMariaDB, onMySQL}, warnsAUserWhoCannotSeeForeignKeys)
}

func warnsAUserWhoCannotSeeForeignKeys(t *testing.T, r *rig) {
	r.ownTable()
	r.insert(2, 1)
	r.backdate("SENT", "TRUE")
	r.invoices("ON DELETE CASCADE")
	r.exec(fmt.Sprintf("CREATE USER %[1]s; GRANT SELECT, DELETE ON outbox_events TO %[1]s", r.name))
	t.Cleanup(func() { r.exec("DROP USER " + r.name) })
	u, err := url.Parse(r.url)
	require.NoError(t, err)
	u.User = url.User(r.name)
	r.set("database.url", u.String())
	r.set("retention.sent", "7d")

	_, stderr, _ := r.run("prune", "--dry-run")
	grant := "GRANT REFERENCES ON `" + r.name + "`.* TO '" + r.name + "'@'%'"
	require.Contains(t, stderr, grant)
	r.exec(grant)
	require.Contains(t, r.refusal(5, "prune", "--dry-run"), "invoices")
	r.exec(fmt.Sprintf("REVOKE REFERENCES ON %[1]s.* FROM %[1]s; GRANT SELECT ON %[1]s.* TO %[1]s", r.name))
	require.Contains(t, r.refusal(5, "prune", "--dry-run"), "invoices")

	r.exec("DROP TABLE invoices")
	r.invoices("ON DELETE SET NULL")
	_, stderr, code := r.run("prune", "--dry-run")
	require.Zero(t, code)
	require.Contains(t, stderr, "other databases")
}

func TestAfterSendDelete_RefusesToCascade(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(1, 1)
		r.backdate("SENT", "TRUE")
		r.set("relay.after_send", "delete")
		relay := r.start("run")
		r.insert(1, 1)
		r.awaitCount("TRUE", 1)
		invoices := r.invoices("ON DELETE CASCADE")
		require.Equal(t, 5, relay.wait(), "a running relay notices the new key")

		r.exec("UPDATE outbox_events SET status = 'NEW'")
		require.Contains(t, r.refusal(5, "run", "--until-drained"), "invoices")
		require.Equal(t, 1, invoices())
		r.ok("run", "--until-drained", "--set=outbox.cascade=allow")
		require.Zero(t, invoices())
	})
}

func TestDiscard_RefusesToCascade(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(1, 1)
		r.backdate("DEAD", "TRUE")
		invoices := r.invoices("ON DELETE CASCADE")
		r.set("outbox.columns.last_error", "-")
		require.Contains(t, r.refusal(5, "events", "discard", "e1", "--reason=test", "--yes"), "invoices")
		require.Equal(t, 1, invoices())
	})
}

func TestLogOnly_RefusesToCascade(t *testing.T) {
	eachLogRelay(t, []string{onMySQL}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(120, 1)
		r.ok("run", "--until-drained", "--set=relay.snapshot=initial")
		r.backdate("NEW", "TRUE")
		require.Contains(t, r.refusal(3, "doctor"), "outbox.growing")
		invoices := r.invoices("ON DELETE CASCADE")
		require.Contains(t, r.refusal(5, "prune", "--yes", "--set=retention.sent=7d"), "invoices")
		require.Contains(t, r.refusal(5, "source", "drop", "--delete-published", "--yes"), "invoices")
		require.Contains(t, r.refusal(3, "doctor", "--set=retention.sent=7d"), "table.cascade")
		require.Equal(t, 1, invoices())
	})
}

func TestInboxPrune_PreviewsAndRefusesToCascade(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMySQL, onSQLite}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.table = "inbox_events"
		old := yearsAgo
		if r.server == onSQLite {
			old = "'2020-01-02T03:04:05.000Z'"
		}
		r.exec("INSERT INTO inbox_events (consumer_group, event_id, processed_at) VALUES ('g', 'e1', " + old + "), ('g', 'e2', " + old + ")")
		r.exec("INSERT INTO inbox_events (consumer_group, event_id) VALUES ('g', 'e3')")
		prune := []string{"inbox", "prune", "--group=g", "--older-than=30d", "--topics", r.briefTopic()}
		require.Regexp(t, `would delete +2 `, r.ok(append(prune, "--dry-run")...))
		require.Equal(t, 3, r.count("NOT EXISTS (SELECT 1 FROM inbox_horizon)"))

		r.exec("CREATE TABLE payments AS SELECT consumer_group, event_id FROM inbox_events WHERE 1 = 0")
		const key = "FOREIGN KEY (consumer_group, event_id) REFERENCES inbox_events (consumer_group, event_id) ON DELETE CASCADE"
		if r.server == onSQLite {
			r.exec("DROP TABLE payments; CREATE TABLE payments (consumer_group, event_id, " + key + ")")
		} else {
			r.exec("ALTER TABLE payments ADD " + key)
		}
		require.Contains(t, r.refusal(5, prune...), "payments")
		require.Equal(t, 3, r.count("TRUE"))
		r.ok(append(prune, "--allow-cascade", "--yes")...)
		require.Equal(t, 1, r.count("TRUE"))
	})
}
