package e2e

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testprocess"
)

const checkout = "../../../.."

var buildDir string

func TestMain(m *testing.M) {
	var err error
	if buildDir, err = os.MkdirTemp("", "postrider-e2e"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(buildDir)
	m.Run()
}

// binary returns the path of a postrider executable, building it on first use.
type binary func() (string, error)

var current binary = sync.OnceValues(func() (string, error) {
	if path := os.Getenv("POSTRIDER_TEST_BINARY"); path != "" {
		return path, nil
	}
	path := filepath.Join(buildDir, "postrider")
	return path, script(`go build -ldflags=-w -o "$1" ./relay/cmd/postrider`, path)
})

// script runs shell commands in the root of the checkout.
func script(text string, args ...string) error {
	cmd := exec.Command("sh", append([]string{"-ec", text, "sh"}, args...)...)
	cmd.Dir = checkout
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", text, err, out)
	}
	return nil
}

// output collects a stream that is read while the process writes it.
type output struct {
	mu   sync.Mutex
	text strings.Builder
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// process is a running or finished postrider command. It is killed when the test ends.
type process struct {
	r              *rig
	cmd            *exec.Cmd
	done           chan struct{}
	stdout, stderr output
}

// start runs a command in the background.
func (r *rig) start(args ...string) *process {
	if r.release != nil {
		return r.startBinary(r.release.binary, args...)
	}
	return r.startBinary(current, args...)
}

func (r *rig) startBinary(b binary, args ...string) *process {
	r.t.Helper()
	path, err := b()
	require.NoError(r.t, err)
	r.skipUnsupportedRelease(path)
	p := &process{r: r, cmd: exec.Command(path, args...), done: make(chan struct{})}
	p.cmd.Env, p.cmd.Dir, p.cmd.Stdout, p.cmd.Stderr = r.env, r.dir, &p.stdout, &p.stderr
	testprocess.DieWithParent(p.cmd)
	require.NoError(r.t, p.cmd.Start())
	go func() {
		p.cmd.Wait()
		close(p.done)
	}()
	r.t.Cleanup(func() {
		p.kill()
		if log := p.stderr.String(); r.t.Failed() && log != "" {
			r.t.Logf("%s %s:\n%s", filepath.Base(path), strings.Join(args, " "), log[max(0, len(log)-4000):])
		}
	})
	return p
}

// run runs a command to its end.
func (r *rig) run(args ...string) (stdout, stderr string, exitCode int) {
	r.t.Helper()
	p := r.start(args...)
	exitCode = p.wait()
	return p.stdout.String(), p.stderr.String(), exitCode
}

// ok runs a command that must succeed, and returns its standard output.
func (r *rig) ok(args ...string) string {
	r.t.Helper()
	stdout, _, code := r.run(args...)
	require.Zero(r.t, code, "exit code of postrider %s", strings.Join(args, " "))
	return stdout
}

// wait returns the exit code.
func (p *process) wait() int {
	p.r.t.Helper()
	select {
	case <-p.done:
	case <-time.After(waitLimit):
		p.r.t.Fatalf("%s did not exit", p.cmd)
	}
	return p.cmd.ProcessState.ExitCode()
}

func (p *process) kill() {
	p.cmd.Process.Kill()
	<-p.done
}

// stop sends SIGTERM and returns the exit code.
func (p *process) stop() int {
	p.cmd.Process.Signal(syscall.SIGTERM)
	return p.wait()
}

// awaitLog waits until the log matches a regular expression, and returns the submatches.
func (p *process) awaitLog(pattern string) (match []string) {
	p.r.t.Helper()
	re := regexp.MustCompile(pattern)
	p.r.await("a log line matching "+pattern, func() bool {
		select {
		case <-p.done:
			require.Regexp(p.r.t, re, p.stderr.String(), "the process has exited")
		default:
		}
		match = re.FindStringSubmatch(p.stderr.String())
		return match != nil
	})
	return match
}

// get requests a path from a relay's HTTP listener.
func (p *process) get(path string) (status int, body string) {
	p.r.t.Helper()
	resp, err := http.Get("http://" + p.awaitLog(`"http":"(?:http://)?(127\.0\.0\.1:\d+)`)[1] + path)
	require.NoError(p.r.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(p.r.t, err)
	return resp.StatusCode, string(text)
}

// awaitMetric waits until a whole line of /metrics matches a regular expression, such as "outbox_dead_count 1".
func (p *process) awaitMetric(pattern string) {
	p.r.t.Helper()
	re := regexp.MustCompile("(?m)^" + pattern + "$")
	p.r.await("the metric "+pattern, func() bool {
		_, body := p.get("/metrics")
		return re.MatchString(body)
	})
}
