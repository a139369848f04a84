package api

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
)

// ListenAll is Listen for a process with several outboxes. outboxes returns them by name, each as a Server that listens
// on Off. The process is ready while any of them is. While there are none, Follow(nil, "") makes it ready.
func ListenAll(ctx context.Context, addr string, metrics prometheus.Gatherer, outboxes func() map[string]*Server, log *slog.Logger) (*Server, error) {
	return listen(ctx, addr, &Server{log: log, outboxes: outboxes}, metrics)
}

// each returns the checks of all outboxes, under their names.
func (s *Server) each(checks func(*Server) []check) (all []check) {
	outboxes := s.outboxes()
	for _, name := range slices.Sorted(maps.Keys(outboxes)) {
		for _, c := range checks(outboxes[name]) {
			c.name = name + " " + c.name
			all = append(all, c)
		}
	}
	return all
}

// anyReady keeps one broken tenant from taking the process out of service, or holding up a rollout.
func (s *Server) anyReady() []check {
	all := s.each((*Server).ready)
	if _, _, state, _ := s.look(); len(all) == 0 && state != "" {
		return []check{{name: "outboxes", err: errors.New(state)}}
	}
	if slices.ContainsFunc(all, func(c check) bool { return c.err == nil }) {
		for i := range all {
			all[i].tolerated = true
		}
	}
	return all
}

// whyNoneStarted remembers the first start, because the outbox that made it may be removed or restarted.
func (s *Server) whyNoneStarted() (err error) {
	outboxes := s.outboxes()
	for _, name := range slices.Sorted(maps.Keys(outboxes)) {
		if err = outboxes[name].whyNotStarted(); err == nil {
			s.started.Store(true)
		}
	}
	if s.started.Load() {
		return nil
	}
	return err
}

// relays describes the outboxes, worst first, or the one that the request names.
func (s *Server) relays(r *http.Request) []RelayStatus {
	all, rank, only := []RelayStatus{}, map[string]int{}, r.URL.Query().Get("outbox")
	if s.outboxes == nil {
		if only == "" || s.outbox == "" || only == s.outbox {
			all = append(all, s.Status())
		}
		return all
	}
	for name, outbox := range s.outboxes() {
		if only != "" && only != name {
			continue
		}
		st := outbox.Status()
		st.Outbox = name
		switch {
		case outbox.ready()[0].err != nil:
			rank[name] = 3
		case st.Stalled != "":
			rank[name] = 2
		case st.KafkaTrouble != "" || st.SourceTrouble != "" || st.UnmarkedEvents > 0 || st.BlockedKeys > 0:
			rank[name] = 1
		}
		all = append(all, st)
	}
	slices.SortFunc(all, func(a, b RelayStatus) int {
		return cmp.Or(rank[b.Outbox]-rank[a.Outbox], cmp.Compare(a.Outbox, b.Outbox))
	})
	return all
}
