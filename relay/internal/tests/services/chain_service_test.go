package services

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// service is a consumer in a chain, with its replicas and what its operator does.
type service struct {
	*world
	role, topic, dumpFile string
	replicas              []*process
	frozen                *process
	faults                map[int]string // by amount
	discards              map[int]bool
	restores              int
}

func newService(w *world, role string, upstream *world, replicas int) *service {
	return &service{world: w, role: role, topic: upstream.name, dumpFile: filepath.Join(w.t.TempDir(), "dump.sql"),
		replicas: make([]*process, replicas), faults: map[int]string{}, discards: map[int]bool{}}
}

// supervise starts one replica after the other, and waits for it, or the next faults would find no consumer at work.
// The first has the defaults, and any other runs several keys of a partition at once.
func (s *service) supervise() {
	for i, p := range s.replicas {
		if p == nil || p.Exited() {
			line := chainCommand(s.t, s.language)
			if i > 0 {
				line = s.withKeysAtOnce(line)
			}
			p = s.launchLine(line, "ORDERS_TOPIC="+s.topic)
			s.replicas[i], p.signaled = p, true
			s.await("a replica to start", func() bool { return p.Exited() || p.serves() })
		}
	}
}

func (s *service) fix() {
	clear(s.faults)
	s.heal()
}

// restored keeps the faults as they were, because they stand for a handler's bugs.
func (s *service) restored() {
	s.restores++
	statements := []string{"DELETE FROM faults"}
	for amount, fault := range s.faults {
		statements = append(statements, fmt.Sprintf("INSERT INTO faults VALUES (%d, '%s')", amount, fault))
	}
	s.atomically(statements...)
}

func (s *service) stop() {
	s.thaw()
	for _, p := range s.replicas {
		_ = p.Signal(syscall.SIGTERM) // It may have ended.
	}
	for _, p := range s.replicas {
		s.await("a replica to stop", p.Exited)
	}
}

func (s *service) freezeOrThaw(pick int) {
	if s.frozen != nil {
		s.thaw()
	} else if p := s.replicas[pick%len(s.replicas)]; p.Signal(syscall.SIGSTOP) == nil {
		s.frozen = p
	}
}

func (s *service) thaw() {
	if s.frozen != nil {
		_ = s.frozen.Signal(syscall.SIGCONT) // It may have been killed.
		s.frozen = nil
	}
}

// deadLetterCommand has no database, whose audit table may be read-only. It returns nothing if there is no such letter.
func (s *service) deadLetterCommand(args ...string) []byte {
	cmd := s.postriderCommand(append([]string{"deadletters", "--group", s.name, "-o", "json"}, args...)...)
	cmd.Env = cmd.Env[1:]
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if code := cmd.ProcessState.ExitCode(); code == 4 {
		return nil
	} else if code != 5 { // A replayed event has failed again.
		require.NoError(s.t, err, "%v: %s", args, &stderr)
	}
	return out
}

func (s *service) discard(pick int) {
	var open []struct {
		EventID string `json:"event_id"`
	}
	if out := s.deadLetterCommand("list"); out != nil {
		require.NoError(s.t, json.Unmarshal(out, &open))
	}
	if len(open) == 0 {
		return
	}
	id, letters := open[pick%len(open)].EventID, s.deadLetters()
	letter := letters[slices.IndexFunc(letters, func(r *kgo.Record) bool { return header(r, "event_id") == id })]
	var payload struct{ Amount json.Number }
	require.NoError(s.t, json.Unmarshal(letter.Value, &payload))
	amount, err := strconv.Atoi(payload.Amount.String())
	require.NoError(s.t, err)
	if s.count("inbox_parked WHERE event_id = '"+id+"'") == 0 {
		return // Its replica was killed before it could park the event, which the next one may apply.
	}
	s.t.Logf("discarding event %d", amount)
	s.discards[amount] = true
	s.deadLetterCommand("discard", id, "--yes")
}

func (w *world) dumpTo(file string) {
	if w.dialect == "postgres" {
		w.output(exec.Command("pg_dump", "--clean", "--file", file, w.url.String()))
	} else {
		w.output(w.mysqlClient("mariadb-dump", "--single-transaction", "--no-tablespaces", "--result-file", file))
	}
}

func (w *world) loadFrom(file string) {
	if w.dialect == "postgres" {
		w.output(exec.Command("psql", "-Xq1", "-v", "ON_ERROR_STOP=1", "--file", file, w.url.String()))
	} else {
		w.output(w.mysqlClient("mariadb", "--execute", "source "+file))
	}
}

func (w *world) mysqlClient(program string, args ...string) *exec.Cmd {
	account := []string{"--no-defaults", "--skip-ssl", "--host", w.url.Hostname(), "--port", w.url.Port(), "--user", w.url.User.Username()}
	return exec.Command(program, slices.Concat(account, args, []string{w.name})...)
}

func (s *service) dump()     { s.dumpTo(s.dumpFile) }
func (s *service) loadDump() { s.loadFrom(s.dumpFile) }
