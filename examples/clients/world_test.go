package clients

import (
	"bytes"
	"context"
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
	name   string
	path   func(t *testing.T) []string // the command
	buries bool                        // writes dead letters and reads the replay topic
}

var programs = []program{
	{"franz", func(t *testing.T) []string { return []string{build(t, ".", "./franz")} }, true},
	{"sarama", func(t *testing.T) []string { return []string{build(t, ".", "./sarama")} }, false},
	{"python", func(t *testing.T) []string { return []string{python(t), "python/points.py"} }, true},
}

// python finds an interpreter that has both libraries.
func python(t *testing.T) string {
	t.Helper()
	for _, name := range []string{"python3", "/usr/bin/python3"} {
		if exec.CommandContext(t.Context(), name, "-c", "import psycopg, confluent_kafka").Run() == nil {
			return name
		}
	}
	return missing(t, "a python3 with psycopg and confluent_kafka (Debian: python3-psycopg, python3-confluent-kafka)")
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

// build compiles a program of the module in dir.
func build(t *testing.T, dir, pkg string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "program")
	cmd := exec.CommandContext(t.Context(), "go", "build", "-o", path, pkg)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GOWORK=off")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return path
}

// world is a topic, a group and a schema of the test's own.
type world struct {
	command          []string
	db               *sql.DB
	kafka            *kgo.Client
	group, topic     string
	databaseURL      string
	bootstrapServers string
}

func newWorld(t *testing.T, p program) *world {
	t.Helper()
	name := fmt.Sprintf("clients%s_%d", strings.ToLower(strings.NewReplacer("/", "_", "TestClients", "").Replace(t.Name())), time.Now().UnixNano())
	w := &world{group: name, topic: name + ".orders", bootstrapServers: server(t, "POSTRIDER_TEST_KAFKA")}
	base := server(t, "POSTRIDER_TEST_POSTGRES")
	w.command = p.path(t)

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
	cmd  *exec.Cmd
	mu   sync.Mutex
	text bytes.Buffer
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
	p := &process{}
	p.cmd = exec.CommandContext(context.WithoutCancel(t.Context()), w.command[0], w.command[1:]...)
	p.cmd.Env = append(os.Environ(), "CLIENT_DATABASE_URL="+w.databaseURL, "CLIENT_KAFKA="+w.bootstrapServers,
		"CLIENT_GROUP="+w.group, "CLIENT_TOPIC="+w.topic)
	p.cmd.Stderr = p
	require.NoError(t, p.cmd.Start())
	t.Cleanup(func() { _ = p.cmd.Process.Kill() })
	return p
}

func (p *process) kill(t *testing.T) {
	t.Helper()
	require.NoError(t, p.cmd.Process.Kill())
	_ = p.cmd.Wait()
}

// stop asks the client to end, which it does without an error.
func (p *process) stop(t *testing.T) {
	t.Helper()
	require.NoError(t, p.cmd.Process.Signal(syscall.SIGTERM))
	late := time.AfterFunc(30*time.Second, func() { _ = p.cmd.Process.Kill() })
	defer late.Stop()
	require.NoError(t, p.cmd.Wait(), "%s", p)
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

var command struct {
	once sync.Once
	dir  string // It is empty unless the tests built the binary.
	path string
	err  string
}

// postrider runs the product's command line, of the checkout.
func (w *world) postrider(t *testing.T, args ...string) string {
	t.Helper()
	command.once.Do(func() {
		if command.path = os.Getenv("POSTRIDER_TEST_BINARY"); command.path != "" {
			return
		}
		command.dir, _ = os.MkdirTemp("", "postrider-clients")
		command.path = filepath.Join(command.dir, "postrider")
		build := exec.CommandContext(context.WithoutCancel(t.Context()), "go", "build", "-o", command.path, "./cmd/postrider")
		build.Dir = "../../relay"
		build.Env = append(os.Environ(), "GOWORK=auto") // use the checkout's library, not the pinned one
		if out, err := build.CombinedOutput(); err != nil {
			command.err = err.Error() + string(out)
		}
	})
	require.Empty(t, command.err)
	cmd := exec.CommandContext(t.Context(), command.path, append(args, "--bootstrap-servers", w.bootstrapServers)...)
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
	code := m.Run()
	if command.dir != "" {
		_ = os.RemoveAll(command.dir)
	}
	os.Exit(code)
}
