package clients

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// install fetches one version of a client. It returns the command that reads with it, and that program's source file.
func install(t *testing.T, client, version string) (command []string, source string) {
	dir := t.TempDir()
	switch client {
	case "Java":
		need(t, "a JDK", exec.Command("javac", "-version").Run() == nil)
		need(t, "Maven", exec.Command("mvn", "-version").Run() == nil)
		run(t, "mvn", "-q", "-B", "-f", "testdata", "dependency:copy-dependencies", "-Dclient.version="+version, "-DoutputDirectory="+dir)
		return []string{"java", "-XX:TieredStopAtLevel=1", "-cp", dir + "/*", "testdata/Read.java"}, "testdata/Read.java"
	case "KafkaJS":
		need(t, "Node with npm", exec.Command("npm", "--version").Run() == nil)
		run(t, "npm", "install", "--prefix", dir, "--ignore-scripts", "--no-audit", "--no-fund", "kafkajs@"+version)
		return []string{"env", "NODE_PATH=" + dir + "/node_modules", "node", "testdata/read.cjs"}, "testdata/read.cjs"
	case "confluent-kafka", "kafka-python", "aiokafka":
		need(t, "python3 with its venv module", exec.Command("python3", "-m", "venv", dir).Run() == nil)
		python := filepath.Join(dir, "bin/python")
		if client == "kafka-python" && version == "2.0.2" {
			need(t, "Python 3.11 or older", exec.Command(python, "-c", "import sys; assert sys.version_info < (3, 12)").Run() == nil)
		}
		run(t, python, "-m", "pip", "install", "--quiet", client+"=="+version)
		return []string{python, "-I", "testdata/read.py"}, "testdata/read.py"
	}
	require.Contains(t, readFile(t, "testdata/go/go.mod"), "/"+client+" v"+version+"\n")
	run(t, "env", "GOWORK=off", "go", "build", "-C", "testdata/go", "-o", dir)
	return []string{filepath.Join(dir, "read")}, "testdata/go/main.go"
}

func need(t *testing.T, what string, present bool) {
	t.Helper()
	if !present && os.Getenv("CI") != "true" {
		t.Skipf("needs %s", what)
	}
	require.True(t, present, "needs %s", what)
}

func run(t *testing.T, command ...string) {
	t.Helper()
	_, err := output(t, 10*time.Minute, command...)
	require.NoError(t, err)
}

// output returns a command's standard output. An error includes both streams.
func output(t *testing.T, limit time.Duration, command ...string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", command, err, out, &stderr)
	}
	return string(out), err
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

// section returns the text below one of the page's headings, up to the next heading.
func section(t *testing.T, heading string) string {
	t.Helper()
	_, text, found := strings.Cut(readFile(t, "../../../../docs/consume/other-clients.md"), "\n"+heading+"\n")
	require.True(t, found, heading)
	text, _, _ = strings.Cut(text, "\n#")
	return text
}
