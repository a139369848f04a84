package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/endpoints"
	"github.com/postrider/postrider/relay/internal/share"
)

// A check fails when nothing was heard for longer than these and the poll interval together. A statement ends by
// its own timeout before.
const (
	tickWithin = 2 * time.Minute  // /livez: the reading loop turned
	pollWithin = 30 * time.Second // /readyz: the database answered a read
)

// Server serves health, metrics and status. It is up before the relay is, and outlives it.
type Server struct {
	metrics *Metrics
	log     *slog.Logger
	http    *http.Server
	mux     *http.ServeMux
	addr    string

	outboxes func() map[string]*Server // nil unless the process has several
	outbox   string                    // the name of the only one, if it is known

	mu     sync.Mutex
	status func() relay.Status
	since  time.Time
	state  string // what the process is doing while there is no relay: "waiting for the database", …
	kafka  bool   // only Kafka is waited for: the database answered

	started atomic.Bool  // A relay has run, so Kafka has answered once.
	checked func() error // It returns the result of the startup checks of package app, and may be nil.
}

// Off is the address of a server that serves nobody.
const Off = "off"

// Listen binds addr (host:port, port 0 for any; Off for none) and begins to serve. The error names the address.
func Listen(ctx context.Context, addr string, m *Metrics, log *slog.Logger) (*Server, error) {
	var metrics prometheus.Gatherer
	if m != nil {
		metrics = m.registry
	}
	return listen(ctx, addr, &Server{metrics: m, log: log, outbox: share.Outbox(ctx)}, metrics)
}

func listen(ctx context.Context, addr string, s *Server, metrics prometheus.Gatherer) (*Server, error) {
	s.addr, s.since, s.state = Off, time.Now(), "starting"
	if embedded := endpoints.From(ctx); embedded != nil || addr != Off {
		if paths := s.route(metrics); embedded != nil {
			embedded.Handler, embedded.Paths, embedded.Ready = secured(s.mux), paths, func() error { return failure(s.ready()) }
			s.checked = embedded.Started
		}
	}
	if addr == Off {
		return s, nil
	}
	ln, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return nil, listenError(addr, err)
	}
	s.addr = ln.Addr().String()
	s.http = &http.Server{Handler: secured(s.mux), ReadTimeout: 5 * time.Second, WriteTimeout: 30 * time.Second, IdleTimeout: time.Minute,
		ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelDebug)}
	go func() {
		if err := s.http.Serve(ln); err != nil && !errors.Is(err, http.ErrServerClosed) {
			s.log.Error("HTTP server failed", "error", err.Error())
		}
	}()
	return s, nil
}

// route creates the mux, and returns the paths that the server answers itself.
func (s *Server) route(metrics prometheus.Gatherer) (paths []string) {
	s.mux = http.NewServeMux()
	own := http.NewServeMux() // answers 405 on these paths, whatever is mounted
	for path, h := range map[string]http.Handler{
		"/metrics":       promhttp.HandlerFor(metrics, promhttp.HandlerOpts{EnableOpenMetrics: true}),
		"/livez":         s.probe(s.live),
		"/healthz":       s.probe(s.live),
		"/readyz":        http.HandlerFunc(s.serveReady),
		"/api/v1/status": http.HandlerFunc(s.serveStatus),
	} {
		own.Handle("GET "+path, h)
		s.mux.Handle(path, own)
		paths = append(paths, path)
	}
	return paths
}

func listenError(addr string, err error) error {
	e := &relay.SetupError{Kind: relay.SetupConflict, Thing: "http.listen " + addr, Reason: err.Error(), Err: err,
		Fix: "choose a free port with --set http.listen=127.0.0.1:8081, or disable HTTP with --set http.listen=off"}
	var noHost *net.DNSError
	switch {
	case errors.Is(err, fs.ErrPermission):
		e.Kind, e.Fix = relay.SetupPermission, "use port 1024 or higher"
	case errors.Is(err, syscall.EADDRNOTAVAIL), errors.As(err, &noHost):
		e.Kind, e.Fix = relay.SetupUsage, "use a local address such as 127.0.0.1:8080, or :8080 for all interfaces"
	}
	return e
}

// Mount serves h on every path that the server does not use itself. Call it at most once.
func (s *Server) Mount(h http.Handler) {
	if s.mux != nil {
		s.mux.Handle("/", h)
	}
}

// Addr is the address that is served, or Off.
func (s *Server) Addr() string { return s.addr }

// Close stops serving; requests under way have until ctx ends.
func (s *Server) Close(ctx context.Context) error {
	if s.http == nil {
		return nil
	}
	return s.http.Shutdown(ctx)
}

// Follow makes health and status speak of a relay; nil returns to saying state.
func (s *Server) Follow(status func() relay.Status, state string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status, s.state, s.since, s.kafka = status, state, time.Now(), false
	if status != nil {
		s.started.Store(true)
	}
}

// WaitForKafka is Follow(nil, state) for a relay whose database answered: it is ready, since a Kafka
// that is away at the start counts no more than one that goes away later.
func (s *Server) WaitForKafka(state string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status, s.state, s.since, s.kafka = nil, state, time.Now(), true
}

func (s *Server) look() (st relay.Status, running bool, state string, since time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.status == nil {
		return relay.Status{}, false, s.state, s.since
	}
	return s.status(), true, s.state, s.since
}

func (s *Server) waitsForKafka() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.kafka
}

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

// live checks that the loops turn, and no server: a database or a Kafka that is down is no reason to
// kill the relay.
func (s *Server) live() []check {
	if s.outboxes != nil {
		return s.each((*Server).live)
	}
	st, running, _, since := s.look()
	if still := time.Since(latest(st.LastTick, since)); running && st.Active && still > tickWithin+st.PollInterval {
		return []check{{name: "loop", err: fmt.Errorf("the polling loop has been stalled for %s", still.Round(time.Second))}}
	}
	return []check{{name: "loop"}}
}

// ready checks the database and deliberately not Kafka: while Kafka is away the relay holds its place
// and shows a backlog.
func (s *Server) ready() []check {
	if s.outboxes != nil {
		return s.anyReady()
	}
	st, running, state, since := s.look()
	silent := time.Since(latest(st.LastPoll, since))
	switch {
	case !running && s.waitsForKafka():
		return []check{{name: "database"}}
	case !running:
		return []check{{name: "database", err: errors.New(state)}}
	case st.StandbyFor != "":
		return []check{{name: "database"}}
	case st.DatabaseTrouble != "":
		return []check{{name: "database", err: errors.New(st.DatabaseTrouble)}}
	case st.InFlight == 0 && silent > pollWithin+st.PollInterval:
		return []check{{name: "database", err: fmt.Errorf("no successful poll for %s", silent.Round(time.Second))}}
	}
	return []check{{name: "database"}}
}

// serveReady answers /readyz. With ?started it also fails until a relay has run and passed its startup checks, so that a
// rolling update does not replace a working relay with one that cannot take over.
func (s *Server) serveReady(w http.ResponseWriter, r *http.Request) {
	checks := s.ready()
	if r.URL.Query().Has("started") {
		err := s.whyNotStarted()
		if err == nil && s.checked != nil {
			err = s.checked()
		}
		checks = append(checks, check{name: "started", err: err})
	}
	s.probe(func() []check { return checks })(w, r)
}

func (s *Server) whyNotStarted() error {
	if s.outboxes != nil {
		return s.whyNoneStarted()
	}
	if _, _, state, _ := s.look(); !s.started.Load() {
		return errors.New(state)
	}
	return nil
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// probe answers as the Kubernetes API server does: "ok", with ?verbose a line a check.
func (s *Server) probe(checks func() []check) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var lines strings.Builder
		all := checks()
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

// RelayStatus is one relay in the status document.
type RelayStatus struct {
	State           string     `json:"state"`
	StandbyFor      string     `json:"standby_for,omitempty"`
	InFlightEvents  int        `json:"in_flight_events"`
	InFlightBytes   int64      `json:"in_flight_bytes"`
	LateRecords     int        `json:"late_records"`
	BlockedKeys     int        `json:"blocked_keys"`
	LastPoll        *time.Time `json:"last_poll,omitempty"`
	LastAck         *time.Time `json:"last_ack,omitempty"`
	DatabaseTrouble string     `json:"database_trouble,omitempty"`
	KafkaTrouble    string     `json:"kafka_trouble,omitempty"`
	UnmarkedEvents  int        `json:"unmarked_events,omitempty"`
	UnmarkedDetail  string     `json:"unmarked_detail,omitempty"`
	SourceTrouble   string     `json:"source_trouble,omitempty"`
	Stalled         string     `json:"stalled,omitempty"` // what waits, and why
	Outbox          string     `json:"outbox,omitempty"`  // in a process with several
}

// Status describes the relay of this process.
func (s *Server) Status() RelayStatus {
	st, running, state, _ := s.look()
	out := RelayStatus{State: state, StandbyFor: st.StandbyFor, InFlightEvents: st.InFlight, InFlightBytes: st.FlightBytes,
		LateRecords: st.Late, BlockedKeys: st.BlockedKeys, DatabaseTrouble: st.DatabaseTrouble, KafkaTrouble: st.KafkaTrouble,
		UnmarkedEvents: st.Unmarked, UnmarkedDetail: st.UnmarkedDetail}
	if running {
		out.State = "polling"
		if !st.Active {
			out.State = "standby"
		}
	}
	if s.metrics != nil {
		out.State, out.SourceTrouble = s.metrics.counts.source.Load().refine(out.State)
		out.Stalled = s.metrics.stall.Load().(string)
	}
	if !st.LastPoll.IsZero() {
		out.LastPoll = &st.LastPoll
	}
	if !st.LastAck.IsZero() {
		out.LastAck = &st.LastAck
	}
	return out
}

// serveStatus needs no token, so its remedies leave out the relay's command line, with its paths and addresses.
func (s *Server) serveStatus(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	_ = json.NewEncoder(w).Encode(map[string]any{"relays": s.relays(r)})
}

// secured sets the headers that keep a browser from guessing and framing.
func secured(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("X-Frame-Options", "DENY")
		w.Header().Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
		w.Header().Set("Cache-Control", "no-store")
		h.ServeHTTP(w, r)
	})
}
