package services

import (
	"cmp"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/postrider/postrider/relay/internal/tests/testdb"
)

// createDatabase creates an empty database on the world's server, or else on the shared one.
func (w *world) createDatabase() {
	if w.dialect == "sqlite" {
		w.url = &url.URL{Scheme: "sqlite", Opaque: filepath.Join(w.t.TempDir(), "shop.db")}
	} else {
		w.url = testdb.CreateDisposable(w.t, cmp.Or(w.server, testdb.Address(w.t, "POSTRIDER_TEST_"+strings.ToUpper(w.dialect))), w.name)
	}
	w.db = testdb.Open(w.t, w.url.String())
}

// serviceURL is the shop's DATABASE_URL. PostgreSQL's JDBC driver takes the account only as parameters.
func (w *world) serviceURL() string {
	u := *w.url
	if isSpring(w.language) && w.dialect == "postgres" {
		password, _ := u.User.Password()
		u.RawQuery = url.Values{"user": {u.User.Username()}, "password": {password}}.Encode()
		u.Scheme, u.User = "postgresql", nil
	}
	return u.String()
}

// useOwnServer starts a database server that no other test uses. It returns a function that runs dev/servers on it.
func (w *world) useOwnServer() (servers func(command string) string) {
	if os.Geteuid() != 0 {
		w.t.Skip("dev/servers needs root")
	}
	instance := strings.ReplaceAll(w.name, "_", "-")
	servers = func(command string) string {
		cmd := exec.Command(checkout+"/dev/servers", command, w.dialect)
		cmd.Env = append(os.Environ(), "POSTRIDER_DEV_INSTANCE="+instance, "POSTRIDER_DEV_PORT_OFFSET=")
		out, err := cmd.CombinedOutput()
		require.NoError(w.t, err, "%s", out)
		return string(out)
	}
	w.t.Cleanup(func() {
		servers("wipe")
		dir := cmp.Or(os.Getenv("POSTRIDER_DEV_DIR"), "/var/lib/postrider-dev")
		require.NoError(w.t, os.RemoveAll(filepath.Join(dir, "instances", instance)))
	})
	servers("up")
	w.server = regexp.MustCompile(w.dialect + `://[^']+`).FindString(servers("env"))
	require.NotEmpty(w.t, w.server)
	return servers
}

func (w *world) exec(statement string) {
	w.t.Helper()
	_, err := w.db.Exec(statement)
	require.NoError(w.t, err, "%.300s", statement)
}

func (w *world) execFile(path string) {
	w.t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(w.t, err)
	w.exec(string(text))
}

func (w *world) count(from string) (n int) {
	w.t.Helper()
	require.NoError(w.t, w.db.QueryRow("SELECT count(*) FROM "+from).Scan(&n))
	return n
}
