package services

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testport"
	"github.com/postrider/postrider/relay/internal/tests/testprocess"
)

// process is a relay or a replica of the shop. It is killed when the test ends.
type process struct {
	*testprocess.Process
	w        *world
	logFile  string
	address  string
	signaled bool
}

func (w *world) run(cmd *exec.Cmd) *process {
	name := fmt.Sprintf("%s-%d-%s.log", w.name, len(w.processes), filepath.Base(cmd.Path))
	p := &process{w: w, logFile: filepath.Join(w.t.ArtifactDir(), name)} // go test -artifacts keeps it.
	out, err := os.Create(p.logFile)
	require.NoError(w.t, err)
	defer out.Close()
	cmd.Stdout, cmd.Stderr = out, out
	p.Process = testprocess.Start(w.t, cmd)
	w.processes = append(w.processes, p)
	w.t.Cleanup(func() {
		p.Kill()
		log := p.log()
		if strings.Contains(log, secret) {
			assert.Fail(w.t, "a payload is in the log", regexp.MustCompile(".*"+secret+".*").FindString(log))
		}
		if w.t.Failed() {
			w.t.Logf("%s:\n%s", cmd, log[max(0, len(log)-3000):])
		}
	})
	return p
}

// launch starts a replica.
func (w *world) launch(v variant, env ...string) *process {
	line := command(w.t, w.language, v)
	switch {
	case w.batched && w.language == "go":
		env = append(env, "POSTRIDER_BATCH=100")
	case w.batched:
		line = w.withOption(line, "batch", 100)
	case w.sideBySide && !slices.Contains(env, hold):
		line = w.withKeysAtOnce(line)
	}
	return w.launchLine(line, env...)
}

func (w *world) withKeysAtOnce(line []string) []string {
	if w.language == "go" {
		return line
	}
	return w.withOption(line, "partition_concurrency", 4)
}

func (w *world) withOption(line []string, name string, value int) []string {
	if isSpring(w.language) {
		return append(line, fmt.Sprintf("--postrider.%s=%d", strings.ReplaceAll(name, "_", "-"), value))
	}
	return slices.Insert(line, 1, "testdata/python/with_options.py", fmt.Sprintf(`{%q: %d}`, name, value))
}

// launchLine gives the replica a zone that is far from UTC, to expose any comparison of local times.
func (w *world) launchLine(line []string, env ...string) *process {
	address := testport.Reserve(w.t)
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Env = append([]string{"PYTHONPATH=" + examples + "/sqlalchemy", "TZ=Asia/Shanghai", "PGTZ=Asia/Shanghai",
		fmt.Sprint("PORT=", address.Port), "DATABASE_URL=" + w.serviceURL(), "KAFKA_BOOTSTRAP_SERVERS=" + w.brokers,
		"ORDERS_TOPIC=" + w.name, "CONSUMER_GROUP=" + w.name, fmt.Sprint("POOLED=", w.pooled)}, env...)
	p := w.run(cmd)
	p.address = address.String()
	return p
}

// start launches a replica, and waits until it serves requests and has joined the group.
func (w *world) start(v variant, env ...string) *process {
	w.t.Helper()
	return w.join(func() *process { return w.launch(v, env...) })
}

func (w *world) join(launch func() *process) *process {
	w.t.Helper()
	before, _ := w.members()
	p := launch()
	p.awaitServing()
	w.await("the replica to join", func() bool {
		n, stable := w.members()
		return stable && n > before
	})
	return p
}

func (p *process) awaitServing() {
	p.w.t.Helper()
	p.w.await("the replica to listen", p.serves)
}

func (p *process) serves() bool {
	conn, err := net.Dial("tcp", p.address)
	return err == nil && conn.Close() == nil
}

func (p *process) log() string {
	text, err := os.ReadFile(p.logFile)
	require.NoError(p.w.t, err)
	return string(text)
}

func (p *process) awaitLog(pattern string) {
	p.w.t.Helper()
	re := regexp.MustCompile(pattern)
	p.w.await("a log line with "+pattern, func() bool { return re.MatchString(p.log()) })
}

// metric returns the sum of a metric's series that have these labels.
func (p *process) metric(name string, labels ...string) (sum float64) {
	p.w.t.Helper()
	resp, err := (&http.Client{Timeout: waitLimit}).Get("http://" + p.address + "/metrics")
	require.NoError(p.w.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(p.w.t, err)
	require.Equal(p.w.t, http.StatusOK, resp.StatusCode)
	for _, series := range regexp.MustCompile(`(?m)^`+name+`(\{.*\}) (\S+)$`).FindAllStringSubmatch(string(text), -1) {
		if !slices.ContainsFunc(labels, func(label string) bool { return !strings.Contains(series[1], label) }) {
			value, err := strconv.ParseFloat(series[2], 64)
			require.NoError(p.w.t, err)
			sum += value
		}
	}
	return sum
}

func (p *process) crashed() bool { return p.Exited() && !p.signaled }

// end sends a signal and waits for the exit.
func (p *process) end(signal syscall.Signal) {
	p.w.t.Helper()
	p.signaled = true
	require.NoError(p.w.t, p.Cmd.Process.Signal(signal))
	p.w.await("the exit", p.Exited)
}

// order places an order over HTTP. The key is its number, and so can be used once.
func (p *process) order(key string) event {
	p.w.t.Helper()
	e := p.w.event("OrderCreated", key)
	client := &http.Client{Timeout: waitLimit, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Post("http://"+p.address+"/orders", "application/json", strings.NewReader(e.payload))
	require.NoError(p.w.t, err)
	defer resp.Body.Close()
	require.Equal(p.w.t, http.StatusCreated, resp.StatusCode)
	return e
}
