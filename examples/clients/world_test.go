package clients

import (
	"bytes"
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/schema"
)

// program is one way to write a consumer.
type program struct {
	name        string
	deadLetters bool // Otherwise a failed event holds its partition.
}

var (
	franz    = program{"franz", true}
	programs = []program{franz, {"sarama", false}}
)

// eachProgram runs a test in parallel for every example.
func eachProgram(t *testing.T, test func(t *testing.T, w *world)) {
	t.Parallel()
	for _, p := range programs {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			test(t, newWorld(t, p))
		})
	}
}

// server returns the address that a variable names.
func server(t *testing.T, variable string) string {
	t.Helper()
	if value := os.Getenv(variable); value != "" {
		return value
	}
	return missing(t, variable+" (dev/servers up)")
}

func missing(t *testing.T, what string) string {
	t.Helper()
	if os.Getenv("CI") == "true" {
		t.Fatal("missing, and CI must not skip: " + what)
	}
	t.Skip("missing: " + what)
	return ""
}

var buildDir string

// build compiles programs of the module in dir into buildDir.
func build(dir, workspace string, packages ...string) error {
	cmd := exec.Command("go", append([]string{"build", "-o", buildDir}, packages...)...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "GOWORK="+workspace)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}

var (
	buildExamples = sync.OnceValue(func() error { return build(".", "off", "./franz", "./sarama") })
	// The workspace selects the checkout's library instead of the pinned one.
	buildPostrider = sync.OnceValue(func() error { return build("../../relay", "auto", "./cmd/postrider") })
)

// world is a topic, a group and a schema of the test's own.
type world struct {
	program
	db               *sql.DB
	kafka            *kgo.Client
	group, topic     string
	databaseURL      string
	bootstrapServers string
}

func newWorld(t *testing.T, p program) *world {
	t.Helper()
	name := "clients_" + strings.ToLower(rand.Text())
	w := &world{program: p, group: name, topic: name + ".orders", bootstrapServers: server(t, "POSTRIDER_TEST_KAFKA")}
	base := server(t, "POSTRIDER_TEST_POSTGRES")
	require.NoError(t, buildExamples())

	admin, err := sql.Open("pgx", base)
	require.NoError(t, err)
	t.Cleanup(func() { _ = admin.Close() })
	_, err = admin.ExecContext(t.Context(), `CREATE SCHEMA `+name)
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = admin.ExecContext(context.Background(), `DROP SCHEMA `+name+` CASCADE`) })
	u, err := url.Parse(base)
	require.NoError(t, err)
	query := u.Query()
	query.Set("options", "-csearch_path="+name)
	u.RawQuery = strings.ReplaceAll(query.Encode(), "+", "%20")
	w.databaseURL = u.String()
	w.db, err = sql.Open("pgx", w.databaseURL)
	require.NoError(t, err)
	t.Cleanup(func() { _ = w.db.Close() })
	_, err = schema.Apply(t.Context(), w.db, outbox.Postgres)
	require.NoError(t, err)
	w.exec(t, `CREATE TABLE users (user_id TEXT PRIMARY KEY)`)
	w.exec(t, `CREATE TABLE points (user_id TEXT PRIMARY KEY REFERENCES users, orders INTEGER NOT NULL)`)

	w.kafka, err = kgo.NewClient(kgo.SeedBrokers(w.bootstrapServers), kgo.DisableClientMetrics(), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.UnknownTopicRetries(50))
	require.NoError(t, err)
	t.Cleanup(w.kafka.Close)
	made, err := kadm.NewClient(w.kafka).CreateTopics(t.Context(), 3, 1, nil, w.topic, w.group+".dead")
	require.NoError(t, err)
	require.NoError(t, made.Error())
	// A new broker creates its offsets topic when it is first asked for a group, and lag fails until it has.
	require.Eventually(t, func() bool {
		_, err := kadm.NewClient(w.kafka).FetchOffsets(t.Context(), w.group)
		return err == nil || errors.Is(err, kerr.GroupIDNotFound)
	}, time.Minute, 50*time.Millisecond, "the group has no coordinator")
	t.Cleanup(func() {
		adm := kadm.NewClient(w.kafka)
		_, _ = adm.DeleteGroups(context.Background(), w.group)
		_, _ = adm.DeleteTopics(context.Background(), w.topic, w.group+".dead", w.group+".replay")
	})
	return w
}

// process is a running client and what it says.
type process struct {
	cmd    *exec.Cmd
	mu     sync.Mutex
	text   bytes.Buffer
	exited chan struct{}
}

func (p *process) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text.Write(b)
}

func (p *process) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text.String()
}

func (w *world) start(t *testing.T) *process {
	t.Helper()
	p := &process{exited: make(chan struct{})}
	p.cmd = exec.CommandContext(context.WithoutCancel(t.Context()), filepath.Join(buildDir, w.name))
	p.cmd.Env = append(os.Environ(), "CLIENT_DATABASE_URL="+w.databaseURL, "CLIENT_KAFKA="+w.bootstrapServers,
		"CLIENT_GROUP="+w.group, "CLIENT_TOPIC="+w.topic)
	p.cmd.Stderr = p
	require.NoError(t, p.cmd.Start())
	go func() {
		_ = p.cmd.Wait()
		close(p.exited)
	}()
	t.Cleanup(func() { _ = p.cmd.Process.Kill() })
	return p
}

func (p *process) kill(t *testing.T) {
	t.Helper()
	require.NoError(t, p.cmd.Process.Kill())
	<-p.exited
}

// stop asks the client to end, which it does without an error.
func (p *process) stop(t *testing.T) {
	t.Helper()
	require.NoError(t, p.cmd.Process.Signal(syscall.SIGTERM))
	late := time.AfterFunc(30*time.Second, func() { _ = p.cmd.Process.Kill() })
	defer late.Stop()
	<-p.exited
	require.Zero(t, p.cmd.ProcessState.ExitCode(), "%s", p)
}

// await waits for a condition, and fails if the process ends first.
func (p *process) await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.After(time.Minute); !ok(); {
		select {
		case <-p.exited:
			t.Fatalf("exited before %s:\n%s", what, p)
		case <-deadline:
			t.Fatalf("timed out before %s:\n%s", what, p)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func (p *process) awaitLog(t *testing.T, text string) {
	t.Helper()
	p.await(t, "logging "+text, func() bool { return strings.Contains(p.String(), text) })
}

// lag counts the records of the topic that the group has not committed.
func (w *world) lag(t *testing.T) int64 {
	t.Helper()
	adm := kadm.NewClient(w.kafka)
	ends, err := adm.ListEndOffsets(t.Context(), w.topic)
	require.NoError(t, err)
	committed, err := adm.FetchOffsets(t.Context(), w.group)
	require.NoError(t, err)
	lag := int64(0)
	ends.Each(func(end kadm.ListedOffset) {
		at := int64(0)
		if o, ok := committed.Lookup(w.topic, end.Partition); ok && o.Err == nil {
			at = max(o.At, 0)
		}
		lag += end.Offset - at
	})
	return lag
}

// postrider runs the product's command line, of the checkout.
func (w *world) postrider(t *testing.T, args ...string) string {
	t.Helper()
	path := os.Getenv("POSTRIDER_TEST_BINARY")
	if path == "" {
		require.NoError(t, buildPostrider())
		path = filepath.Join(buildDir, "postrider")
	}
	cmd := exec.CommandContext(t.Context(), path, append(args, "--bootstrap-servers", w.bootstrapServers)...)
	var errs bytes.Buffer
	cmd.Stderr = &errs
	out, err := cmd.Output()
	require.NoError(t, err, "%s", errs.String())
	return string(out)
}

// letters are the group's open dead letters: event id and class.
func (w *world) letters(t *testing.T) (letters []string) {
	t.Helper()
	var docs []struct {
		EventID string `json:"event_id"`
		Class   string `json:"class"`
	}
	require.NoError(t, json.Unmarshal([]byte(w.postrider(t, "deadletters", "list", "--group", w.group, "-o", "json")), &docs))
	for _, d := range docs {
		letters = append(letters, d.EventID+" "+d.Class)
	}
	return letters
}

func TestMain(m *testing.M) {
	var err error
	if buildDir, err = os.MkdirTemp("", "postrider-clients"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(buildDir)
	m.Run()
}
