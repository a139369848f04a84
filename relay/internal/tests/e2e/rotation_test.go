package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// passwordAccount is a database user whose password the relay reads from a file.
type passwordAccount struct {
	*rig
	user string
}

func (r *rig) passwordAccount() passwordAccount {
	if r.server == onSQLite {
		r.t.Skip("SQLite has no users")
	}
	r.ownTable()
	a := passwordAccount{r, r.name}
	if r.isPostgres() {
		r.exec("CREATE USER " + a.user + " SUPERUSER")
	} else {
		a.user = "'" + r.name + "'@'127.0.0.1'"
		r.exec("CREATE USER " + a.user + "; GRANT ALL ON *.* TO " + a.user)
	}
	r.t.Cleanup(func() {
		if r.isPostgres() {
			r.exec("REASSIGN OWNED BY " + a.user + " TO CURRENT_USER")
		}
		r.exec("DROP USER " + a.user)
	})
	r.set("database.user", r.name)
	r.set("database.password_file", "password")
	a.change("first")
	a.store("first")
	return a
}

func (a passwordAccount) store(password string) {
	require.NoError(a.t, os.WriteFile(filepath.Join(a.dir, "password"), []byte(password+"\n"), 0o600))
}

// change sets the password on the server and ends the user's sessions.
func (a passwordAccount) change(password string) {
	if a.isPostgres() {
		a.exec("ALTER USER " + a.user + " PASSWORD '" + password + "'")
		a.exec("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = $1", a.name)
		return
	}
	a.exec("ALTER USER " + a.user + " IDENTIFIED BY '" + password + "'")
	rows, err := a.db.Query("SELECT id FROM information_schema.processlist WHERE user = ?", a.name)
	require.NoError(a.t, err)
	defer rows.Close()
	for rows.Next() {
		var id int64
		require.NoError(a.t, rows.Scan(&id))
		_, _ = a.db.Exec(fmt.Sprint("KILL ", id)) // it may have ended already
	}
	require.NoError(a.t, rows.Err())
}

// rotate changes the password, and updates the file only after the relay has been refused.
func (a passwordAccount) rotate(p *process) {
	const password = "second p@ss/%41+&#"
	a.change(password)
	p.awaitLog(`(?i)denied|authentication failed`)
	a.store(password)
}

func TestRotatedPassword_Polling(t *testing.T) {
	t.Parallel()
	for claim, always := range map[string][]string{"lanes": {onPostgres}, "single": nil, "rows": {onMySQL}} {
		t.Run(claim, func(t *testing.T) {
			t.Parallel()
			eachDatabase(t, always, func(t *testing.T, r *rig) {
				a := r.passwordAccount()
				r.set("relay.claim", claim)
				p := r.start("run")
				r.insert(5, 2)
				r.awaitCount("status = 'SENT'", 5)
				a.rotate(p)
				r.insert(5, 2)
				r.awaitCount("status = 'SENT'", 10)
				require.NotContains(t, p.stderr.String(), "p@ss")
			})
		})
	}
}

func TestRotatedPassword_LogOnly(t *testing.T) {
	eachLogRelay(t, nil, func(t *testing.T, r *rig) {
		a := r.passwordAccount()
		p := r.start("run")
		p.awaitLog(readingLog)
		a.rotate(p)
		want := r.insert(5, 2)
		p.awaitMetric(`outbox_publish_success_total 5`)
		require.Equal(t, want, r.published())
	})
}

func TestRotatedPassword_Passfile(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	r := newRig(t, onPostgres)
	a := r.passwordAccount()
	r.set("database.password_file", "")
	r.env = append(r.env, "PGPASSFILE=password")
	a.store("*:*:*:*:first")
	p := r.start("run")
	r.insert(1, 1)
	r.awaitCount("status = 'SENT'", 1)
	a.store("*:*:*:*:second")
	a.change("second")
	r.insert(1, 1)
	r.awaitCount("status = 'SENT'", 2)
	require.Zero(t, p.stop())
}

func TestRotatedPassword_MappedTable(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		a := r.passwordAccount()
		r.set("outbox.columns.id", "event_id")
		r.set("relay.claim", "single")      // reopens everything when its session ends
		r.set("record.profile", "debezium") // its encoder has a connection of its own
		p := r.start("run")
		r.insert(1, 1)
		r.awaitCount("status = 'SENT'", 1)
		a.rotate(p)
		r.insert(1, 1)
		r.awaitCount("status = 'SENT'", 2)
	})
}
