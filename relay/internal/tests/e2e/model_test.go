package e2e

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// modelOperations each do the same to the outbox and to the model. One that needs an event in some state creates it.
var modelOperations = map[string]func(*modelRun){
	"write":            (*modelRun).write,
	"poison":           (*modelRun).poison,
	"retry":            (*modelRun).retry,
	"revive":           (*modelRun).revive,
	"discard":          (*modelRun).discard,
	"replay":           (*modelRun).replay,
	"prune":            func(m *modelRun) { m.prune(true, true) },
	"prune-sent":       func(m *modelRun) { m.prune(true, false) },
	"prune-dead":       func(m *modelRun) { m.prune(false, true) },
	"restart":          (*modelRun).restart,
	"kill":             (*modelRun).killRelay,
	"mode":             func(m *modelRun) { m.applyMode(m.nextMode()) },
	"tail-mode":        func(m *modelRun) { m.applyMode(modelTailing) },
	"interrupted-mode": (*modelRun).interruptMode,
	"released-mode":    (*modelRun).releasedMode,
	"copy":             (*modelRun).copyDatabase,
	"rename":           (*modelRun).renameDatabase,
	"cluster":          (*modelRun).moveCluster,
}

// shortModelRuns are those of the wide tier, and together have every operation but the moves. They keep their order, because
// a shuffle of so few would rarely carry a state through a change of mode; the seed draws the keys and events.
var shortModelRuns = map[string]string{
	"own/" + onPostgres:    "tail-mode discard mode restart replay interrupted-mode prune-dead",
	"sent_time/" + onMySQL: "discard released-mode discard prune-sent mode",
	"status/" + onSQLite:   "write poison retry revive kill replay prune",
}

// longModelRun is shuffled, for each table and database, in the full tier.
var longModelRun = strings.Repeat("write write poison poison retry retry revive discard discard replay replay "+
	"restart restart restart restart kill mode mode interrupted-mode ", 2) +
	"prune prune-sent prune-dead tail-mode released-mode released-mode copy rename cluster"

func TestModel_EveryOutboxBehavesLikeTheReference(t *testing.T) {
	t.Parallel()
	for _, kind := range modelTables {
		for _, server := range []string{onPostgres, onMySQL, onMariaDB, onSQLite} {
			name := kind.name + "/" + server
			t.Run(name, func(t *testing.T) {
				if shortModelRuns[name] == "" {
					tier.Full(t)
				}
				t.Parallel()
				m := newModelRun(t, server, kind, uint64(crc32.ChecksumIEEE([]byte(name))))
				operations := strings.Fields(tier.Pick(shortModelRuns[name], longModelRun))
				if tier.IsFull() {
					m.random.Shuffle(len(operations), reflect.Swapper(operations))
				}
				m.write()
				m.drain(false) // mode apply asks what to do with a table that no relay has seen
				for _, operation := range operations {
					if server != onSQLite || !strings.HasSuffix(operation, "mode") && operation != "copy" && operation != "rename" {
						modelOperations[operation](m)
					}
				}
				m.drain(false)
			})
		}
	}
}

// modelScripts are sequences, on one key, that a seed rarely draws. A step is a name in modelScriptSteps, or a
// command and an event.
var modelScripts = map[string]string{
	"replay passes a newer dead event":       "log-only write drain poison reject replay:e1 reject retry:e2 drain",
	"replay keeps its header":                "write drain replay:e1 log-only drain poll drain",
	"dead replay keeps its header":           "poison drain replay:e1 reject log-only retry:e1 drain",
	"pending replay keeps its row":           "log-only write drain replay:e1 prune-sent poll drain",
	"discarded replay stays discarded":       "log-only poison drain replay:e1 reject discard:e1 prune-sent poll drain",
	"discarded replay expires":               "log-only poison drain replay:e1 reject discard:e1 prune-dead drain",
	"pruned event stays pruned":              "write log-only drain poll prune-sent log-only drain",
	"earlier send does not hide a discard":   "poison log-only drain poll replay:e1 reject discard:e1 log-only drain",
	"discarded event keeps its place in key": "poison poison reject discard:e1 reject log-only retry:e1 retry:e2 drain",
}

var modelScriptSteps = map[string]func(*modelRun){
	"write":      func(m *modelRun) { m.insertEvent("k0", false) },
	"poison":     func(m *modelRun) { m.insertEvent("k0", true) },
	"drain":      func(m *modelRun) { m.drain(false) },
	"reject":     func(m *modelRun) { m.drain(true) },
	"log-only":   func(m *modelRun) { m.applyMode(modelLogOnly) },
	"poll":       func(m *modelRun) { m.applyMode(modelPolling) },
	"prune-sent": modelOperations["prune-sent"],
	"prune-dead": modelOperations["prune-dead"],
}

func TestModel_RepairsMeanTheSameAcrossModes(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for name, steps := range modelScripts {
		for _, kind := range modelTables {
			t.Run(kind.name+"/"+name, func(t *testing.T) {
				t.Parallel()
				m := newModelRun(t, onPostgres, kind, 0)
				m.command("run --until-drained")
				for step := range strings.FieldsSeq(steps) {
					m.scriptStep(step)
				}
			})
		}
	}
}

func (m *modelRun) scriptStep(step string) {
	command, name, _ := strings.Cut(step, ":")
	events := slices.DeleteFunc(slices.Clone(m.model.rows), func(e *modelEvent) bool { return e.String() != name })
	switch command {
	case "retry":
		m.command("events retry", events...)
		m.model.retry(events)
	case "replay":
		m.command("events replay", events...)
		m.model.replay(events)
	case "discard":
		m.command("events discard --reason=test", events...)
		m.model.discard(events[0])
	default:
		modelScriptSteps[command](m)
	}
}

// modelTable is a kind of outbox table.
type modelTable struct {
	name    string
	create  func(*rig)
	eventID string // its column
	order   string // the column that orders the rows
	uuid    bool   // the writer supplies a UUID and the order
}

var modelTables = []modelTable{
	{name: "own", eventID: "event_id", order: "id", create: (*rig).ownTable},
	{name: "status", eventID: "event_id", order: "id", create: func(r *rig) {
		id := "SERIAL PRIMARY KEY"
		if r.server == onSQLite {
			id = "INTEGER PRIMARY KEY AUTOINCREMENT"
		}
		r.set("outbox.states.new", "waiting")
		r.set("outbox.states.sent", "done")
		r.set("outbox.states.dead", "broken")
		createModelTable(r, "id "+id+", event_id VARCHAR(40), status VARCHAR(20) DEFAULT 'waiting'", "event_id", "status")
	}},
	{name: "sent_time", eventID: "id", order: "seq", uuid: true, create: func(r *rig) {
		id := "VARCHAR(36)"
		if r.isPostgres() {
			id = "uuid"
		}
		r.set("outbox.order_by", "seq")
		createModelTable(r, "id "+id+" PRIMARY KEY, seq BIGINT NOT NULL, sent_at TIMESTAMP(6) NULL", "sent_at")
	}},
}

// createModelTable creates and maps a table that has the given columns beside those of every event.
func createModelTable(r *rig, columns string, mapped ...string) {
	now := "CURRENT_TIMESTAMP(6)"
	if r.server == onSQLite {
		now = "CURRENT_TIMESTAMP"
	}
	r.exec("CREATE TABLE outbox_events (" + columns + ", aggregate_type TEXT, aggregate_id TEXT, event_type TEXT, " +
		"payload TEXT, created_at TIMESTAMP(6) NOT NULL DEFAULT " + now + ")")
	r.set("outbox.preset", "none")
	r.set("outbox.table", "outbox_events")
	for _, column := range append(mapped, "id", "aggregate_type", "aggregate_id", "event_type", "payload", "created_at") {
		r.set("outbox.columns."+column, column)
	}
	r.ok("schema", "apply")
}

type modelMode struct{ source, afterSend string }

var (
	modelPolling = modelMode{"poll", "mark"}
	modelTailing = modelMode{"tail", "mark"}
	modelLogOnly = modelMode{"tail", "leave"}
)

// modelRun drives one outbox and its model. What it draws depends only on the seed and the model, never on timing.
type modelRun struct {
	*rig
	kind   modelTable
	random *rand.Rand
	model  *model
	mode   modelMode
	names  map[string]string // of events, by event id
	steps  []string
}

func newModelRun(t *testing.T, server string, kind modelTable, stream uint64) *modelRun {
	seed := tier.Seed(t)
	m := &modelRun{kind: kind, random: rand.New(rand.NewPCG(seed, stream)), model: newModel(), names: map[string]string{}}
	t.Cleanup(func() { // registered first, so that it follows the logs of the commands
		if t.Failed() {
			t.Logf("POSTRIDER_TEST_SEED=%d, steps so far:\n%s", seed, strings.Join(m.steps, "\n"))
		}
	})
	m.rig = newRig(t, server)
	m.set("relay.lanes", "2")
	m.set("relay.session_timeout", "6s")
	m.configure(modelPolling)
	kind.create(m.rig)
	return m
}

func (m *modelRun) step(format string, args ...any) {
	prefix := fmt.Sprintf("%s %s/%s: ", time.Now().UTC().Format("15:04:05.0"), m.mode.source, m.mode.afterSend)
	m.steps = append(m.steps, prefix+fmt.Sprintf(format, args...))
}

func (m *modelRun) oneIn(n int) bool { return m.random.IntN(n) == 0 }

func (m *modelRun) pick(events []*modelEvent) *modelEvent { return events[m.random.IntN(len(events))] }

func (m *modelRun) eventID(e *modelEvent) string {
	if m.kind.uuid { // scrambled, so that the ids do not give the order
		return fmt.Sprintf("%08x-0000-4000-8000-%012d", crc32.ChecksumIEEE([]byte(e.String())), e.n)
	}
	return e.String()
}

// command records a command as a step, and requires it to succeed. Events stand for their ids.
func (m *modelRun) command(line string, events ...*modelEvent) {
	m.t.Helper()
	args, named := strings.Fields(line), line
	for _, e := range events {
		args, named = append(args, m.eventID(e)), named+" "+e.String()
	}
	m.step("%s", named)
	m.succeed(args...)
}

func (m *modelRun) succeed(args ...string) string {
	m.t.Helper()
	stdout, stderr, code := m.run(args...)
	require.Zero(m.t, code, "exit code of postrider %s\n%s%s", strings.Join(args, " "), stdout, stderr)
	return stdout
}

func (m *modelRun) anyKey() string { return fmt.Sprint("k", m.random.IntN(3)) }

func (m *modelRun) insertEvent(key string, large bool) {
	e := m.model.write(key, large)
	payload, note := fmt.Sprintf(`{"n": %d}`, e.n), ""
	if large {
		payload, note = `"`+strings.Repeat("x", 3000)+`"`, ", large"
	}
	m.step("write %s to %s%s", e, e.key, note)
	columns, values := m.kind.eventID, "'"+m.eventID(e)+"'"
	if m.kind.uuid {
		columns, values = columns+", "+m.kind.order, fmt.Sprint(values, ", ", e.n)
	}
	m.names[m.eventID(e)] = e.String()
	m.exec(fmt.Sprintf("INSERT INTO outbox_events (%s, aggregate_type, aggregate_id, event_type, payload) "+
		"VALUES (%s, 'Order', '%s', 'Changed', '%s')", columns, values, e.key, payload))
}

func (m *modelRun) write() {
	for range 2 + m.random.IntN(3) {
		m.insertEvent(m.anyKey(), false)
	}
}

func (m *modelRun) poison() {
	m.insertEvent(m.anyKey(), true)
	m.write()
}

// dead returns the dead events, and first makes one if there is none.
func (m *modelRun) dead() []*modelEvent {
	if len(m.model.inState(modelDead)) == 0 {
		m.poison()
		m.drain(true)
	}
	return m.model.inState(modelDead)
}

func (m *modelRun) retry() {
	events := m.dead()
	if m.oneIn(2) {
		m.command("events retry --status=DEAD --yes")
	} else {
		events = []*modelEvent{m.pick(events)}
		m.command("events retry", events...)
	}
	m.model.retry(events)
}

func (m *modelRun) discard() {
	e := m.pick(m.dead())
	m.command("events discard --reason=test", e)
	m.model.discard(e)
}

// revive retries a discarded event by its id, which is the only way back. It leaves out those that have been
// overtaken, because verify would rightly report them as out of order.
func (m *modelRun) revive() {
	for {
		if events := slices.DeleteFunc(m.model.inState(modelDiscarded), m.model.overtaken); len(events) > 0 {
			events = []*modelEvent{m.pick(events)}
			m.command("events retry", events...)
			m.model.retry(events)
			return
		}
		m.discard()
	}
}

// replayable returns the sent events. In log-only mode the replays of a key go in the order of the commands, not of
// the events, so it leaves out the keys that have a replay still to send.
func (m *modelRun) replayable() []*modelEvent {
	return slices.DeleteFunc(m.model.inState(modelSent), func(e *modelEvent) bool {
		return m.mode == modelLogOnly && slices.ContainsFunc(m.model.rows, func(other *modelEvent) bool {
			over := other.state == modelSent || other.state == modelDiscarded && m.model.overtaken(other)
			return other.key == e.key && other.replay && !over
		})
	})
}

func (m *modelRun) replay() {
	for len(m.replayable()) == 0 {
		if len(m.model.inState(modelDead)) > 0 {
			m.retry()
		}
		m.write()
		m.drain(false)
	}
	events := m.replayable()
	if first := m.pick(events); m.oneIn(3) {
		events = slices.DeleteFunc(events, func(e *modelEvent) bool { return e.key != first.key })
		m.command("events replay --yes --key=" + first.key)
	} else {
		events = slices.Compact([]*modelEvent{first, m.pick(events)})
		m.command("events replay", events...)
	}
	m.model.replay(events)
}

// prune lets the shortest retention pass for every row. Backdating rows would change what identifies an event.
func (m *modelRun) prune(sent, dead bool) {
	time.Sleep(1100 * time.Millisecond)
	line := "prune --yes"
	if sent {
		line += " --set=retention.sent=1s"
	}
	if dead {
		line += " --set=retention.dead=1s"
	}
	m.command(line)
	m.model.prune(sent, dead)
}

func (m *modelRun) restart() { m.drain(!m.oneIn(3)) }

func sizeLimit(limited bool) string {
	if limited {
		return " " + smallRecords
	}
	return ""
}

func (m *modelRun) drain(limited bool) {
	m.t.Helper()
	m.command("run --until-drained" + sizeLimit(limited))
	m.model.drain(limited)
	m.compare()
}

// killRelay kills a relay at its first record. How far it got is unknown, so nothing that depends on the state of an
// event may come before the next drain, which has the same size limit.
func (m *modelRun) killRelay() {
	limited, before := m.oneIn(2), m.endOffsets()
	m.step("start run%s", sizeLimit(limited))
	relay := m.start(strings.Fields("run" + sizeLimit(limited))...)
	m.write()
	if m.model.drain(limited) > 0 {
		m.await("a record", func() bool { return m.endOffsets() > before || exited(relay) })
	}
	require.False(m.t, exited(relay), "the relay has exited:\n%s", relay.stderr.String())
	m.step("kill the relay")
	relay.Kill()
	if m.server != onSQLite && m.oneIn(2) {
		m.changeModeAfterKill(limited)
	}
	m.drain(limited)
}

// changeModeAfterKill follows the advice of the refusals that a killed relay can cause.
func (m *modelRun) changeModeAfterKill(limited bool) {
	from, to := m.mode, m.nextMode()
	m.configure(to)
	if m.applyModeAfterKill("a relay was stopped while it parked events") {
		return
	}
	m.configure(from)
	m.command("run --until-drained" + sizeLimit(limited))
	m.applyMode(to)
}

// applyModeAfterKill waits for the servers to notice that a process has gone. It returns false if the command
// refuses for one of the given reasons.
func (m *modelRun) applyModeAfterKill(refusals ...string) (applied bool) {
	m.step("mode apply --yes")
	m.await("the locks of the killed process", func() bool {
		_, stderr, code := m.run("mode", "apply", "--yes")
		if applied = code == 0; !applied && strings.Contains(stderr, "a relay is running") {
			return false
		}
		expected := slices.ContainsFunc(refusals, func(reason string) bool { return strings.Contains(stderr, reason) })
		require.True(m.t, applied || expected, "mode apply exited with %d:\n%s", code, stderr)
		return true
	})
	return applied
}

func exited(p *process) bool {
	select {
	case <-p.Done:
		return true
	default:
		return false
	}
}

func (m *modelRun) endOffsets() (sum int64) {
	ends, err := m.admin.ListEndOffsets(m.t.Context(), m.name)
	require.NoError(m.t, err)
	require.NoError(m.t, ends.Error())
	ends.Each(func(o kadm.ListedOffset) { sum += o.Offset })
	return sum
}

func (m *modelRun) configure(mode modelMode) {
	m.mode = mode
	m.set("relay.source", mode.source)
	m.set("relay.after_send", mode.afterSend)
}

// nextMode draws a mode that keeps the state of events elsewhere than the current one.
func (m *modelRun) nextMode() modelMode {
	switch {
	case m.mode != modelLogOnly:
		return modelLogOnly
	case m.oneIn(2):
		return modelPolling
	}
	return modelTailing
}

func (m *modelRun) applyMode(next modelMode) {
	m.configure(next)
	m.command("mode apply --yes")
}

// interruptMode kills mode apply and runs it again. The changes begin after about the time that a dry run takes.
func (m *modelRun) interruptMode() {
	m.configure(m.nextMode())
	began := time.Now()
	m.command("mode apply --dry-run")
	spread := 0.7
	if m.mode == modelLogOnly { // entering has more steps than leaving
		spread = 2
	}
	delay := time.Duration(float64(time.Since(began)) * (0.8 + spread*m.random.Float64()))
	p := m.start("mode", "apply", "--yes")
	select {
	case <-p.Done:
		m.step("mode apply --yes")
		require.Zero(m.t, p.wait(), p.stderr.String())
	case <-time.After(delay):
		m.step("mode apply --yes, killed after %s", delay.Round(time.Millisecond))
		p.Kill()
	}
	m.applyModeAfterKill()
}

// releasedMode takes the steps that released manuals give. They begin with an outbox in which no event waits.
func (m *modelRun) releasedMode() {
	if len(m.model.inState(modelDead)) > 0 {
		m.command("events retry --status=DEAD --yes")
		m.model.retry(m.model.inState(modelDead))
	}
	m.drain(false)
	m.write()
	if m.mode == modelLogOnly {
		m.command("source drop --yes")
	}
	m.configure(m.nextMode())
	m.command("lanes reset --yes")
	if m.mode == modelLogOnly {
		m.command("run --until-drained --set=relay.snapshot=initial")
		m.model.drain(false)
		m.compare()
	}
}

func (m *modelRun) compare() {
	m.t.Helper()
	got := observation{Topic: map[string][]string{}, States: m.listedStates(), Counts: m.statusCounts(), Rows: m.tableRows()}
	records := m.records()
	slices.SortStableFunc(records, byPartitionMove)
	for _, record := range records {
		key, replay := string(record.Key), header(record, "postrider_replay") == "true"
		got.Topic[key] = append(got.Topic[key], recordName(m.names[header(record, "event_id")], replay))
	}
	require.Equal(m.t, m.model.observe(), got)

	var report struct{ Checked int }
	require.NoError(m.t, json.Unmarshal([]byte(m.succeed("verify", "-o", "json")), &report))
	require.Len(m.t, m.model.inState(modelSent), report.Checked, "events that verify checked")
}

func (m *modelRun) listedStates() (states []string) {
	var events []struct {
		EventID   string `json:"event_id"`
		State     string `json:"state"`
		Discarded bool   `json:"discarded"`
	}
	require.NoError(m.t, json.Unmarshal([]byte(m.succeed("events", "list", "--limit=1000", "-o", "json")), &events))
	for _, e := range events {
		if e.Discarded {
			e.State = modelDiscarded
		}
		states = append(states, m.names[e.EventID]+"="+e.State)
	}
	return states
}

func (m *modelRun) statusCounts() map[string]int {
	var status struct{ Outbox map[string]json.RawMessage }
	require.NoError(m.t, json.Unmarshal([]byte(m.succeed("status", "-o", "json")), &status))
	counts := map[string]int{}
	for name := range m.model.observe().Counts {
		var count struct{ Value int }
		require.NoError(m.t, json.Unmarshal(status.Outbox[name], &count), name)
		counts[name] = count.Value
	}
	return counts
}

func (m *modelRun) tableRows() (names []string) {
	rows, err := m.db.Query("SELECT " + m.kind.eventID + " FROM outbox_events ORDER BY " + m.kind.order)
	require.NoError(m.t, err)
	defer rows.Close()
	for rows.Next() {
		var id string
		require.NoError(m.t, rows.Scan(&id))
		names = append(names, m.names[id])
	}
	require.NoError(m.t, rows.Err())
	return names
}
