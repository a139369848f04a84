package e2e

import (
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// standInScript uses run-service.sh as the examples do, with a service that needs no build.
const standInScript = `#!/usr/bin/env bash
set -euo pipefail
HERE=$(dirname "$0")
source %q
configure
serve python3 -m http.server --bind 127.0.0.1 "$PORT"
`

func TestExampleService_RunScriptPutsNoPasswordOnACommandLine(t *testing.T) {
	t.Parallel()
	// The password has characters that a URL or a shell would change. MySQL is the server that checks it.
	const password = `hunter2 +@&:%41$x\n`
	for name, form := range map[string]func(user, place string) string{
		"before the host": func(user, place string) string {
			return "mysql+pymysql://" + user + `:hunter2%20+@&:%2541$x%5Cn@` + place
		},
		"as a parameter": func(user, place string) string {
			return "jdbc:mysql://" + place + "?password=" + url.QueryEscape(password) + "&user=" + user
		},
		"as the last parameter": func(user, place string) string {
			return "jdbc:mysql://" + place + "?user=" + user + "&password=" + url.QueryEscape(password)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newExampleService(t, "sqlalchemy", onMySQL, "dev")
			server, err := url.Parse(s.url)
			require.NoError(t, err)
			s.exec("CREATE USER " + s.name + " IDENTIFIED BY '" + strings.ReplaceAll(password, `\`, `\\`) + "'")
			t.Cleanup(func() { s.exec("DROP USER " + s.name) })
			s.exec("GRANT ALL ON " + server.Path[1:] + ".* TO " + s.name)
			s.user.env = append(s.user.env, "DATABASE_URL="+form(s.name, server.Host+server.Path))
			script := fmt.Sprintf(standInScript, s.example+"/../run-service.sh")
			s.example = s.dir
			require.NoError(t, os.Chmod(s.saveFile("run", script), 0o700))

			s.startScript()
			s.awaitReady()
			running := commandLinesOfChildren(t, s.script.Cmd.Process.Pid)
			require.Contains(t, running, "--database-url")
			require.NotContains(t, running+s.script.stdout.String()+s.script.stderr.String(), "hunter2")

			order := s.script.awaitOutput(`trace --key (\S+)`)[1]
			s.exec("INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload) VALUES ('e1', 'Order', '" + order + "', 'Placed', '{}')")
			s.awaitCount("status = 'SENT'", 1)
			require.Contains(t, s.runPrinted(`.* trace .*`), "identical")

			file := s.script.awaitOutput(`PASSWORD_FILE=(\S+)`)[1]
			s.stopsEverything()
			require.NoFileExists(t, file)
		})
	}
}

// commandLinesOfChildren returns what ps shows to any user of the machine.
func commandLinesOfChildren(t *testing.T, pid int) string {
	out, err := exec.CommandContext(t.Context(), "ps", "-ww", "-o", "args=", "--ppid", strconv.Itoa(pid)).Output()
	require.NoError(t, err)
	return string(out)
}
