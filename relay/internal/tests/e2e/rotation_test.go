package e2e

import (
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testdb"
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
	rows, err := a.db.Query("SELECT id FROM "+testdb.Processlist+" WHERE user = ?", a.name)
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
		r.set("outbox.order_by", "created_at")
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

func TestRotatedPassword_AStaleOneIsTriedAboutOnceASecond(t *testing.T) {
	eachLogRelay(t, nil, func(t *testing.T, r *rig) {
		a := r.passwordAccount()
		var logins atomic.Int64
		r.proxyDatabaseWith(func(client, server net.Conn) {
			logins.Add(1)
			io.Copy(client, server)
		})
		p := r.start("run")
		p.awaitLog(readingLog)
		a.change("second")
		time.Sleep(5 * time.Second) // The relay checks its login every 3 s.
		began, before := time.Now(), logins.Load()
		time.Sleep(10 * time.Second)
		rate := float64(logins.Load()-before) / time.Since(began).Seconds()
		t.Logf("%.1f logins a second", rate)
		require.Less(t, rate, 2.0)
		require.NotContains(t, p.stderr.String(), "database.password")

		a.change("first") // The server may be what catches up.
		want := r.insert(5, 2)
		p.awaitMetric(`outbox_publish_success_total 5`)
		require.Equal(t, want, r.published())
	})
}

func TestWrongPassword_TheHintNamesWhereItCameFrom(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
		a := r.passwordAccount()
		hints := func(want string) {
			for _, command := range [][]string{{"run"}, {"status"}, {"doctor"}, {"schema", "apply"}} {
				stdout, stderr, _ := r.run(command...)
				require.Contains(t, stdout+stderr, want, command)
				require.NotContains(t, stdout+stderr, "hunter2")
			}
		}
		a.store("hunter2")
		hints("the password in the file " + filepath.Join(r.dir, "password"))
		r.set("database.password_file", "")
		r.set("database.password", "hunter2")
		hints("check database.user and database.password")

		u, err := url.Parse(r.url)
		require.NoError(t, err)
		u.User = url.UserPassword(r.name, "hunter2")
		a.store(u.String())
		r.set("database.password", "")
		r.set("database.url", "")
		r.set("database.url_file", "password")
		hints("the credentials in the file " + filepath.Join(r.dir, "password"))
		if r.isPostgres() {
			u.User = url.User(r.name)
			a.store(u.String())
			r.env = append(r.env, "PGPASSWORD=hunter2")
			hints("PGPASSWORD or the passfile")
		}
	})
}
