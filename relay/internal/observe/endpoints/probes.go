package endpoints

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/observe/condition"
)

// A check fails when nothing was heard for longer than these and the poll interval together. A statement ends by
// its own timeout before.
const (
	tickWithin = 2 * time.Minute  // /livez: the reading loop turned
	pollWithin = 30 * time.Second // /readyz: the database answered a read
)

// check is one line of a probe.
type check struct {
	name string
	err  error

	tolerated bool // err does not fail the probe
}

// failure returns why a probe with these checks fails, or nil.
func failure(checks []check) error {
	var errs []error
	for _, c := range checks {
		if c.err != nil && !c.tolerated {
			errs = append(errs, fmt.Errorf("%s failed: %w", c.name, c.err))
		}
	}
	return errors.Join(errs...)
}

// whyNotLive checks that the loop turns, and no server: an outage is no reason to kill the relay.
func whyNotLive(c condition.Condition) error {
	if still := min(time.Since(c.Engine.LastTick), time.Since(c.Since)); c.Engine.Active && still > tickWithin+c.Engine.PollInterval {
		return fmt.Errorf("the polling loop has been stalled for %s", still.Round(time.Second))
	}
	return nil
}

// whyNotReady checks the database and deliberately not Kafka: while Kafka is down, the relay holds its place and shows a backlog.
func whyNotReady(c condition.Condition) error {
	switch silent := min(time.Since(c.Engine.LastPoll), time.Since(c.Since)); {
	case c.Server == condition.Kafka, c.Engine.StandbyFor != "":
		return nil
	case c.Phase != condition.Running:
		return errors.New(c.String())
	case c.Engine.DatabaseTrouble != "":
		return errors.New(c.Engine.DatabaseTrouble)
	case c.Engine.InFlight == 0 && silent > pollWithin+c.Engine.PollInterval:
		return fmt.Errorf("no successful poll for %s", silent.Round(time.Second))
	}
	return nil
}

func whyNeverRan(c condition.Condition) error {
	if c.HasRun {
		return nil
	}
	return errors.New(c.String())
}

// each applies a test to every outbox.
func (s *Server) each(name string, test func(condition.Condition) error) (all []check) {
	if s.Outboxes == nil {
		return []check{{name: name, err: test(s.Condition())}}
	}
	outboxes := s.Outboxes()
	for _, outbox := range slices.Sorted(maps.Keys(outboxes)) {
		all = append(all, check{name: outbox + " " + name, err: test(outboxes[outbox])})
	}
	return all
}

func anyPassed(all []check) bool {
	return slices.ContainsFunc(all, func(c check) bool { return c.err == nil })
}

func (s *Server) live(*http.Request) []check { return s.each("loop", whyNotLive) }

// Ready returns nil when /readyz answers 200.
func (s *Server) Ready() error { return failure(s.ready()) }

// ready needs only one ready outbox, so that a broken tenant neither takes the process out of service nor holds up a rollout.
func (s *Server) ready() []check {
	all := s.each("database", whyNotReady)
	if discovery := s.Condition(); len(all) == 0 && discovery.Phase != condition.Running && discovery.String() != "" {
		return []check{{name: "outboxes", err: errors.New(discovery.String())}}
	}
	tolerated := anyPassed(all)
	for i := range all {
		all[i].tolerated = tolerated
	}
	return all
}

// readyOrStarted answers /readyz. With ?started it also fails until a relay has run and passed its startup checks, so that a
// rolling update does not replace a working relay with one that cannot take over.
func (s *Server) readyOrStarted(r *http.Request) []check {
	if !r.URL.Query().Has("started") {
		return s.ready()
	}
	err := s.Condition().Checks
	if ran := s.each("", whyNeverRan); anyPassed(ran) {
		s.anyRan.Store(true)
	} else if len(ran) > 0 && !s.anyRan.Load() {
		err = ran[len(ran)-1].err
	}
	return append(s.ready(), check{name: "started", err: err})
}

// probe answers as the Kubernetes API server does: "ok", with ?verbose a line a check.
func probe(checks func(*http.Request) []check) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var lines strings.Builder
		all := checks(r)
		for _, c := range all {
			if c.err != nil {
				fmt.Fprintf(&lines, "[-]%s failed: %s\n", c.name, c.err)
			} else {
				fmt.Fprintf(&lines, "[+]%s ok\n", c.name)
			}
		}
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		switch {
		case failure(all) != nil:
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = io.WriteString(w, lines.String())
		case r.URL.Query().Has("verbose"):
			_, _ = io.WriteString(w, lines.String())
		default:
			_, _ = io.WriteString(w, "ok")
		}
	}
}
