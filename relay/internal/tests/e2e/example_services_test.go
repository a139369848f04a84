package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/relay/internal/tests/testport"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// These tests cover the run scripts and the shops' HTTP side. Package services tests the consumers under faults.
func TestExampleService_RunScriptServesOrders(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	// An example's cases run in turn, because they share its build.
	for example, cases := range map[string][]struct{ server, broker string }{
		"sqlalchemy": {{onPostgres, "kafka"}, {onSQLite, "dev"}, {onMySQL, "dev"}},
		"spring":     {{onMySQL, "kafka"}, {onPostgres, "dev"}},
	} {
		t.Run(example, func(t *testing.T) {
			t.Parallel()
			for _, c := range cases {
				t.Run(c.server+"/"+c.broker, func(t *testing.T) {
					s := newExampleService(t, example, c.server, c.broker)
					if c.server == onMySQL && c.broker == "dev" {
						s.refusesADatabaseInUse()
						s.startScript("--yes")
					} else {
						s.startScript()
					}
					s.awaitReady()
					s.appliesAnOrderOnce()
					s.refusesBadRequests()
					s.rollsBackBothInserts()
					s.stopsEverything()

					s.startScript()
					s.awaitReady()
					s.requireTotal("ada", 1, "19.99")
				})
			}
		})
	}
}

// exampleService is the run script of an example, with the relay and the service that it started.
type exampleService struct {
	*rig
	user                           rig
	script                         *process
	example, address, topic, group string
}

func needExampleRuntime(t *testing.T, example string) {
	check := "command -v curl && python3 -c 'import ensurepip, sys; sys.exit(sys.version_info < (3, 11))'"
	if example == "spring" {
		check = "command -v curl && command -v javac && command -v mvn"
	}
	needRuntime(t, "this to succeed: "+check, script(check))
	if example == "spring" {
		starterBuild.Lock()
		t.Cleanup(starterBuild.Unlock)
	}
}

// starterBuild makes the Spring tests take turns, because each installs the starter from the same directory.
var starterBuild sync.Mutex

func newExampleService(t *testing.T, example, server, broker string) *exampleService {
	needExampleRuntime(t, example)
	r := newRig(t, server)
	s := &exampleService{rig: r, user: *r, address: testport.Reserve(t).String(), topic: r.name + "-orders", group: r.name + "-totals"}
	postrider, err := current()
	require.NoError(t, err)
	s.example, err = filepath.Abs(filepath.Join(checkout, "examples", example))
	require.NoError(t, err)

	// pip and Maven need the user's own environment.
	s.user.env = append(os.Environ(), "POSTRIDER="+postrider, "EXAMPLE_NAME="+r.name, "PORT="+strings.TrimPrefix(s.address, "127.0.0.1:"),
		"POSTRIDER_HTTP_LISTEN="+testport.Reserve(t).String(), "DATABASE_URL=", "KAFKA_BOOTSTRAP_SERVERS=")
	if server != onSQLite {
		s.user.env = append(s.user.env, "DATABASE_URL="+r.url)
	}
	if broker == "kafka" {
		s.user.env = append(s.user.env, "KAFKA_BOOTSTRAP_SERVERS="+r.brokers)
	}
	s.rig = new(*r) // It may move to the broker of postrider dev, while r cleans up the real one.
	s.set("topic", s.topic)
	t.Cleanup(func() {
		r.admin.DeleteTopics(context.Background(), s.topic, s.group+".dead", s.group+".replay")
		r.admin.DeleteGroup(context.Background(), s.group)
		require.NoError(t, os.RemoveAll(s.devDir()))
	})
	return s
}

func (s *exampleService) devDir() string { return filepath.Join(s.example, ".postrider", s.name) }

func (s *exampleService) startScript(args ...string) {
	script := s.user.startBinary(func() (string, error) { return filepath.Join(s.example, "run"), nil }, args...)
	s.t.Cleanup(func() { script.stop() }) // The rig's SIGKILL would orphan the script's children.
	s.script = script
	s.awaitWithin(5*waitLimit, "the dependencies, which a first run downloads and compiles", func() bool {
		return script.isOver() || script.stdout.String() != ""
	})
}

// awaitReady also points the rig to postrider dev, if the script has started that.
func (s *exampleService) awaitReady() {
	s.script.awaitOutput("Ctrl-C")
	dev := regexp.MustCompile(`postrider dev, at (\S+)\. Open the console:\n  http://`).FindStringSubmatch(s.script.stdout.String())
	if dev == nil {
		return
	}
	s.brokers = dev[1]
	s.admin = kadm.NewClient(s.kafkaClient())
	s.t.Cleanup(s.admin.Close)
	s.set("config", filepath.Join(s.devDir(), "postrider.yaml"))
	if s.server == onSQLite {
		s.url = "sqlite:" + filepath.Join(s.devDir(), "dev.db")
		s.db = testdb.Open(s.t, s.url)
	}
}

func (s *exampleService) refusesADatabaseInUse() {
	s.ownTable()
	s.insert(1, 1)
	s.exec("UPDATE outbox_events SET status = 'SENT'")
	s.startScript()
	require.Equal(s.t, 1, s.script.wait())
	require.Contains(s.t, s.script.stderr.String(), "answer once with --yes")
	s.exec("DELETE FROM outbox_events")
}

func (s *exampleService) stopsEverything() {
	require.NoError(s.t, s.script.Cmd.Process.Signal(os.Interrupt))
	require.Zero(s.t, s.script.wait()) // This also waits for the children, which share its output.
	_, err := net.Dial("tcp", s.address)
	require.Error(s.t, err, "the service still listens")
}

func (s *exampleService) appliesAnOrderOnce() {
	var placed struct {
		EventID string `json:"event_id"`
	}
	require.NoError(s.t, json.Unmarshal([]byte(s.runPrinted(`curl .*/orders .*`)), &placed))
	id := placed.EventID
	s.awaitCount("status = 'SENT'", 1)
	s.awaitConsumed(1)
	s.script.awaitLog("(?s)writing event " + id + ".*applied event " + id)
	require.JSONEq(s.t, `{"customer":"ada","orders":1,"spent":"19.99"}`, s.runPrinted(`curl .*/customers/.*`))
	require.Regexp(s.t, `(?s)`+id+`.*identical.*passed.*inbox: processed`, s.runPrinted(`.* trace .*`))
	require.NotContains(s.t, s.runPrinted(`.* deadletters list .*`), id)

	trace := s.traceOf(id, "--inbox", s.group+"="+s.url)
	require.EqualValues(s.t, "identical", trace.Record.State)
	require.Len(s.t, trace.Groups, 1)
	require.Equal(s.t, s.group, trace.Groups[0].Group)
	require.EqualValues(s.t, "processed", trace.Groups[0].Inbox)

	s.ok("events", "replay", id, "--yes")
	for _, record := range s.awaitConsumed(2) {
		require.Equal(s.t, id, header(record, "event_id"))
	}
	s.script.awaitLog("skipping duplicate event " + id)
	s.requireTotal("ada", 1, "19.99")
}

func (s *exampleService) refusesBadRequests() {
	for body, cause := range map[string]string{
		`{`:                               "JSON",
		`{"customer":"ada","amount":"1"}`: "order_no",
		exampleOrder("o", "ada", "-1"):    "amount",
		exampleOrder("o", "ada", "0.001"): "amount",
	} {
		status, answer := s.request(http.MethodPost, "/orders", body)
		require.Equal(s.t, http.StatusBadRequest, status, body)
		require.Contains(s.t, answer, cause)
	}
	var taken string
	require.NoError(s.t, s.db.QueryRow("SELECT order_no FROM orders").Scan(&taken))
	status, _ := s.request(http.MethodPost, "/orders", exampleOrder(taken, "ada", "1"))
	require.Equal(s.t, http.StatusConflict, status)
}

func (s *exampleService) rollsBackBothInserts() {
	status, answer := s.request(http.MethodPost, "/orders", exampleOrder("refused", "bob", "10000.01"))
	require.Equal(s.t, http.StatusUnprocessableEntity, status)
	require.Contains(s.t, answer, "limit")
	id := s.script.awaitLog(`writing event (\S+) for order refused`)[1]
	require.Zero(s.t, s.rows("orders WHERE order_no = 'refused'"))
	require.Zero(s.t, s.count("event_id = '"+id+"'"))

	// A later event of the same key could not overtake the first, had that been published.
	s.place("refused", "bob", "10000.00")
	for _, record := range s.awaitConsumed(3) {
		require.NotEqual(s.t, id, header(record, "event_id"))
	}
	s.requireTotal("bob", 1, "10000.00")
}

func exampleOrder(number, customer, amount string) string {
	return fmt.Sprintf(`{"order_no":%q,"customer":%q,"amount":%q}`, number, customer, amount)
}

// runPrinted runs the command of the script's output that matches a pattern, as a reader would.
func (s *exampleService) runPrinted(pattern string) string {
	s.t.Helper()
	match := regexp.MustCompile(`(?m)^  (` + pattern + `)$`).FindStringSubmatch(s.script.stdout.String())
	require.NotNil(s.t, match, "no printed command matches %s", pattern)
	cmd := exec.CommandContext(s.t.Context(), "bash", "-c", match[1])
	cmd.Env = s.script.Cmd.Env
	out, err := cmd.Output()
	require.NoError(s.t, err, match[1])
	return string(out)
}

func (s *exampleService) request(method, path, body string) (status int, answer string) {
	s.t.Helper()
	req, err := http.NewRequest(method, "http://"+s.address+path, strings.NewReader(body))
	require.NoError(s.t, err)
	req.Header.Set("Content-Type", "application/json")
	req.Close = true // a server may close an idle connection just as it is reused
	resp, err := (&http.Client{Timeout: waitLimit}).Do(req)
	require.NoError(s.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(s.t, err)
	return resp.StatusCode, string(text)
}

// place places an order and returns its event id.
func (s *exampleService) place(number, customer, amount string) (id string) {
	s.t.Helper()
	status, answer := s.request(http.MethodPost, "/orders", exampleOrder(number, customer, amount))
	require.Equal(s.t, http.StatusCreated, status, answer)
	require.NoError(s.t, s.db.QueryRow("SELECT event_id FROM outbox_events WHERE aggregate_id = '"+number+"'").Scan(&id))
	return id
}

func (s *exampleService) requireTotal(customer string, orders int, spent string) {
	s.t.Helper()
	_, answer := s.request(http.MethodGet, "/customers/"+customer, "")
	require.JSONEq(s.t, fmt.Sprintf(`{"customer":%q,"orders":%d,"spent":%q}`, customer, orders, spent), answer)
}

func (s *exampleService) rows(from string) (n int) {
	s.t.Helper()
	require.NoError(s.t, s.db.QueryRow("SELECT COUNT(*) FROM "+from).Scan(&n))
	return n
}

func (s *exampleService) awaitRecords(topic string, n int) (records []*kgo.Record) {
	s.t.Helper()
	s.await(fmt.Sprint(n, " records in ", topic), func() bool {
		records = s.recordsIn(topic)
		return len(records) >= n
	})
	require.Len(s.t, records, n)
	return records
}

// awaitConsumed waits until the topic has n records and the group has committed past them all.
func (s *exampleService) awaitConsumed(n int) []*kgo.Record {
	s.t.Helper()
	records := s.awaitRecords(s.topic, n)
	s.await("the group's offsets", func() bool { return s.consumed(records...) })
	return records
}

func (s *exampleService) consumed(records ...*kgo.Record) bool {
	s.t.Helper()
	offsets, err := s.admin.FetchOffsets(s.t.Context(), s.group)
	if errors.Is(err, kerr.GroupIDNotFound) { // The broker of postrider dev says so until a member has joined.
		return false
	}
	require.NoError(s.t, err)
	for _, record := range records {
		if committed, _ := offsets.Lookup(record.Topic, record.Partition); committed.At <= record.Offset {
			return false
		}
	}
	return true
}
