package e2e

import (
	"cmp"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// fromManual returns the first submatch of a pattern in a page under docs.
func fromManual(t *testing.T, page, pattern string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(checkout, "docs", page))
	require.NoError(t, err)
	match := regexp.MustCompile(pattern).FindSubmatch(text)
	require.NotNil(t, match, "%s has no match for %s", page, pattern)
	return string(match[1])
}

// documentedWriter returns the example under a heading, adapted to the payload type as the page instructs.
func documentedWriter(t *testing.T, heading string, payload outbox.ColumnType) string {
	t.Helper()
	code := fromManual(t, "write/other-languages.md", "(?s)## "+heading+"\n.*?```(?:sql|python|java|js)\n(.*?)```")
	expression := fromManual(t, "write/other-languages.md", "`"+string(payload)+"` \\| `(.*)`")
	return regexp.MustCompile(`CAST\((.*) AS json\)`).ReplaceAllString(code, strings.Replace(expression, "(s", "(${1}", 1))
}

func TestTableContract_SQL(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	headings := map[string]string{
		onPostgres: "PostgreSQL", onMySQL: "MySQL and MariaDB", onMariaDB: "MySQL and MariaDB", onSQLite: "SQLite",
	}
	eachPayloadType(t, func(t *testing.T, r *rig, payload outbox.ColumnType) {
		r.exec(documentedWriter(t, "SQL: "+headings[r.server], payload))
		require.Equal(t, [][]byte{r.storedJSON(payload, awkwardJSON)}, r.drainValues())
	})
}

func TestTableContract_Python(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	python := "python3"
	if exec.Command(python, "-c", "import psycopg").Run() != nil {
		python = "/usr/bin/python3" // sees Debian's package
	}
	needRuntime(t, "Python with psycopg", exec.Command(python, "-c", "import psycopg").Run())
	escaped := `{"path": "C:\\new", "note": "it's \"\u4e2d\u6587\""}`
	runDocumentedWriter(t, "Python", t.TempDir(), "writer.py", escaped, python)
}

func TestTableContract_Java(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	driver := cmp.Or(os.Getenv("POSTRIDER_TEST_JDBC_JAR"), "/usr/share/java/postgresql.jar")
	_, err := os.Stat(driver)
	needRuntime(t, "the PostgreSQL JDBC driver (POSTRIDER_TEST_JDBC_JAR)", err)
	_, err = exec.LookPath("javac")
	needRuntime(t, "a JDK", err)
	runDocumentedWriter(t, "Java", t.TempDir(), "Writer.java", awkwardJSON, "java", "-Dfile.encoding=UTF-8", "-cp", driver)
}

func TestTableContract_Node(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	_, err := exec.LookPath("npm")
	needRuntime(t, "Node with npm", err)
	dir := t.TempDir()
	require.NoError(t, script(`npm install --prefix "$1" --ignore-scripts --no-audit --no-fund pg@8.16.3`, dir))
	runDocumentedWriter(t, "Node", dir, "writer.mjs", awkwardJSON, "node")
}

// needRuntime skips the test if looking for a runtime failed. In CI it fails instead.
func needRuntime(t *testing.T, what string, err error) {
	t.Helper()
	if err != nil && os.Getenv("CI") != "true" {
		t.Skipf("needs %s", what)
	}
	require.NoError(t, err, "needs %s", what)
}

// runDocumentedWriter runs an example program, saved below dir, on each of PostgreSQL's payload types.
func runDocumentedWriter(t *testing.T, heading, dir, file, written string, command ...string) {
	for _, payload := range payloadTypesOn(onPostgres) {
		t.Run(string(payload), func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onPostgres)
			r.exec(r.ok("schema", "print", "--payload", string(payload)))
			cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
			cmd.Args, cmd.Dir = append(cmd.Args, file), filepath.Join(dir, string(payload))
			cmd.Env = append(os.Environ(), "DATABASE_URL="+r.url, "JDBC_URL="+r.postgresJDBCURL())
			require.NoError(t, os.Mkdir(cmd.Dir, 0o700))
			require.NoError(t, os.WriteFile(filepath.Join(cmd.Dir, file), []byte(documentedWriter(t, heading, payload)), 0o600))
			out, err := cmd.CombinedOutput()
			require.NoError(t, err, "%s", out)
			require.Equal(t, [][]byte{r.storedJSON(payload, written)}, r.drainValues())
		})
	}
}

func (r *rig) postgresJDBCURL() string {
	u, err := url.Parse(r.url)
	require.NoError(r.t, err)
	query := u.Query()
	query.Set("user", u.User.Username())
	if password, ok := u.User.Password(); ok {
		query.Set("password", password)
	}
	return "jdbc:postgresql://" + u.Host + u.Path + "?" + query.Encode()
}
