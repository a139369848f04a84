package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func TestExampleService_SQLAlchemy(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	needRuntime(t, "python3, 3.11 or later, with its venv module",
		exec.Command("python3", "-c", "import ensurepip, sys; sys.exit(sys.version_info < (3, 11))").Run())
	s := startExampleService(t, "sqlalchemy", onPostgres)
	s.appliesAnOrderOnce()
	s.refusesBadRequests()
	s.rollsBackBothInserts()
	s.waitsOutAnOutage(`(?s)(failed, retrying.*){3}`)

	// An event that cannot be applied stops the service, and with it the relay.
	poison := s.produce("poison", "not JSON")
	require.Equal(t, 1, s.script.wait())
	require.Contains(t, s.script.stderr.String(), "cannot be applied")
	require.Contains(t, s.script.stderr.String(), "postrider stopped")
	require.False(t, s.consumed(poison))
	require.Zero(t, s.rows("inbox_events WHERE event_id = 'poison'"))
}

func TestExampleService_Spring(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, tool := range []string{"javac", "mvn"} {
		_, err := exec.LookPath(tool)
		needRuntime(t, tool, err)
	}
	s := startExampleService(t, "spring", onMySQL)
	s.appliesAnOrderOnce()
	s.refusesBadRequests()
	s.rollsBackBothInserts()
	s.waitsOutAnOutage(`failed, attempt 7`) // other errors are dead-lettered after six
	require.Empty(t, s.recordsIn(s.group+".dead"))
	s.replaysADeadLetter()
	s.discardsDeadLetters()

	s.script.cmd.Process.Signal(os.Interrupt)
	require.Zero(t, s.script.wait())
	require.Contains(t, s.script.stderr.String(), "postrider stopped")
	_, err := net.Dial("tcp", s.address)
	require.Error(t, err, "the service still listens")
}

// exampleService is the run script of an example, with the relay and the service that it started.
type exampleService struct {
	*rig
	script                *process
	database              *tcpProxy
	address, topic, group string
}

func startExampleService(t *testing.T, example, server string) *exampleService {
	_, err := exec.LookPath("curl")
	needRuntime(t, "curl", err)
	r := newRig(t, server)
	s := &exampleService{rig: r, topic: r.name + "-orders", group: r.name + "-totals"}
	r.set("topic", s.topic)
	postrider, err := current()
	require.NoError(t, err)

	proxied, err := url.Parse(r.url)
	require.NoError(t, err)
	s.database = r.newTCPProxy(proxied.Host, func(client, server net.Conn) { io.Copy(client, server) })
	proxied.Host = s.database.Addr().String()

	s.address = reserveAddress(t).String()

	user := *r // pip and Maven need the user's own environment
	user.env = append(os.Environ(), "POSTRIDER="+postrider, "EXAMPLE_NAME="+r.name, "DATABASE_URL="+proxied.String(),
		"KAFKA_BOOTSTRAP_SERVERS="+r.brokers, "PORT="+strings.TrimPrefix(s.address, "127.0.0.1:"))
	s.script = user.startBinary(func() (string, error) {
		return filepath.Abs(filepath.Join(checkout, "examples", example, "run"))
	})
	t.Cleanup(func() {
		s.script.stop() // the rig's SIGKILL would orphan the script's children
		r.admin.DeleteTopics(context.Background(), s.topic, s.group+".dead", s.group+".replay")
		r.admin.DeleteGroup(context.Background(), s.group)
	})
	r.awaitWithin(5*waitLimit, "the dependencies, which a first run downloads and compiles", func() bool {
		select {
		case <-s.script.done:
			return true
		default:
			return strings.Contains(s.script.stderr.String(), "postrider starting")
		}
	})
	s.script.awaitLog("lanes assigned")
	r.await("the printed commands", func() bool { return strings.Contains(s.script.stdout.String(), "Ctrl-C") })
	return s
}

func (s *exampleService) appliesAnOrderOnce() {
	var placed struct {
		EventID string `json:"event_id"`
	}
	require.NoError(s.t, json.Unmarshal([]byte(s.runPrinted(`curl .*/orders .*`)), &placed))
	id := placed.EventID
	s.awaitCount("status = 'SENT'", 1)
	s.awaitConsumed(1)
	s.script.awaitLog("(?s)writing event " + id + ".*applying event " + id)
	require.JSONEq(s.t, `{"customer":"ada","orders":1,"spent":"19.99"}`, s.runPrinted(`curl .*/customers/.*`))
	require.Regexp(s.t, `(?s)`+id+`.*identical.*passed.*inbox: processed`, s.runPrinted(`.* trace .*`))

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

func (s *exampleService) waitsOutAnOutage(retriesLogged string) {
	s.database.cut()
	record := s.produce("during-outage", exampleOrder("outage", "bob", "0.10"))
	s.script.awaitLog(retriesLogged)
	require.False(s.t, s.consumed(record))
	s.database.restore()
	s.awaitConsumed(4)
	s.requireTotal("bob", 2, "10000.10")
}

func (s *exampleService) replaysADeadLetter() {
	s.exec("ALTER TABLE customer_totals ADD CONSTRAINT not_eve CHECK (customer <> 'eve')")
	id := s.place("rejected", "eve", "5.00")
	s.awaitRecords(s.group+".dead", 1)

	// Replayed too early, it fails again and keeps its original position.
	s.ok("deadletters", "replay", "--group", s.group, id)
	dead := s.awaitRecords(s.group+".dead", 3) // two copies and the audit record
	original := s.traceOf(id).Record
	copies := 0
	for _, record := range dead {
		if header(record, "postrider_dead_action") != "" {
			continue
		}
		copies++
		require.Equal(s.t, "permanent", header(record, "postrider_dead_class"))
		require.Contains(s.t, header(record, "postrider_dead_reason"), "not_eve")
		require.Equal(s.t, s.topic, header(record, "postrider_dead_topic"))
		require.Equal(s.t, fmt.Sprint(original.Offset), header(record, "postrider_dead_offset"))
	}
	require.Equal(s.t, 2, copies)
	require.Zero(s.t, s.rows("inbox_events WHERE event_id = '"+id+"'"))

	s.exec("ALTER TABLE customer_totals DROP CONSTRAINT not_eve")
	s.ok("deadletters", "replay", "--group", s.group, id)
	s.await("the inbox row", func() bool { return s.rows("inbox_events WHERE event_id = '"+id+"'") == 1 })
	s.requireTotal("eve", 1, "5.00")
}

func (s *exampleService) discardsDeadLetters() {
	s.produce("garbled", "not JSON")
	s.produce("", exampleOrder("anonymous", "eve", "1.00"))
	s.awaitConsumed(7)
	require.Regexp(s.t, `(?s)undecodable.*no-id|no-id.*undecodable`, s.ok("deadletters", "list", "--group", s.group))

	s.ok("deadletters", "discard", "--group", s.group, "--all", "--yes")
	s.await("the discards", func() bool { return s.consumed(s.recordsIn(s.group + ".replay")...) })
	s.produce("garbled", exampleOrder("garbled", "eve", "1.00"))
	s.awaitConsumed(8)
	s.requireTotal("eve", 1, "5.00")
	require.NotContains(s.t, s.ok("deadletters", "list", "--group", s.group), s.topic)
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
	cmd.Env = s.script.cmd.Env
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

// produce writes an OrderCreated to the topic without the outbox.
func (s *exampleService) produce(id, payload string) *kgo.Record {
	s.t.Helper()
	client := s.kafkaClient()
	defer client.Close()
	record := &kgo.Record{Topic: s.topic, Key: []byte("key-" + id), Value: []byte(payload), Headers: []kgo.RecordHeader{
		{Key: "event_id", Value: []byte(id)}, {Key: "event_type", Value: []byte("OrderCreated")},
	}}
	require.NoError(s.t, client.ProduceSync(s.t.Context(), record).FirstErr())
	return record
}

func (s *exampleService) recordsIn(topic string) []*kgo.Record {
	reader := *s.rig
	reader.name = topic
	return reader.records()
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
	require.NoError(s.t, err)
	for _, record := range records {
		if committed, _ := offsets.Lookup(record.Topic, record.Partition); committed.At <= record.Offset {
			return false
		}
	}
	return true
}
