package console

import (
	"net/http"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/ops/overview"
	"github.com/postrider/postrider/relay/internal/ops/waits"
)

func init() {
	register(
		route{http.MethodGet, "/{$}", Totals, asPage("overview", (*Server).showOverview)},
		route{http.MethodGet, "/api/v1/overview", Totals, asJSON((*Server).readOverview)},
	)
}

// readOverview never fails: each part reports its own error.
func (s *Server) readOverview(r *http.Request) (overview.Overview, error) {
	if identityFrom(r.Context()).Role < Viewer {
		return s.Overview.Totals(), nil
	}
	synced := make(chan struct{})
	go func() {
		s.syncPeers()
		close(synced)
	}()
	select {
	case <-synced:
	case <-time.After(time.Second / 2): // it must answer while Kafka does not
	}
	return s.Overview.Details(), nil
}

type overviewPage struct {
	*overview.Overview
	Charts    []chart
	RelayName string
	Shared    bool
}

func (s *Server) showOverview(r *http.Request) (overviewPage, error) {
	v, err := s.readOverview(r)
	return overviewPage{Overview: &v, Charts: trafficCharts(v.History, s.locale(r)), RelayName: s.Config.Relay.Name, Shared: s.Shared}, err
}

// Tone returns the CSS class of the health status.
func (p overviewPage) Tone() string {
	return map[string]string{overview.Healthy: "ok", overview.Checking: "info", overview.Warning: "warn", overview.Critical: "bad"}[p.Health.Status]
}

// Summary names the sentence beside a status that has no reasons. A missing privilege is no fault, so it leaves the
// status healthy, but the sentence must not claim more than was checked.
func (p overviewPage) Summary() string {
	switch w := p.Waiting; {
	case p.Health.Status != overview.Healthy:
		return p.Health.Status
	case p.Backfilling:
		return "backfill"
	case p.Stopped:
		return "stopped"
	case p.Behind && !p.WaitsFirst():
		return "behind"
	case w == nil:
		return "totals"
	case p.WaitsFirst():
		return "waits"
	case w.Value == nil || w.Value.Partial, p.Consumers != nil && p.Consumers.Value != nil && p.Consumers.Value.Ignored > 0:
		return "unchecked"
	}
	return overview.Healthy
}

// DeadLettersBlock reports whether all open dead letters are known to block their keys.
func (p overviewPage) DeadLettersBlock() bool {
	c := p.Consumers
	return c != nil && c.Value != nil && c.Value.DeadLetters > 0 && !c.Value.NonBlocking
}

// Heading names the words for a reason. Some released codes cover more than one: database_down is also a database that answers.
func (p overviewPage) Heading(code string) string {
	switch {
	case code == "database_down" && p.TableUnreadable:
		return "table_unreadable"
	case code == "consumers_waiting" && p.OnlyStopped:
		return "consumers_stopped"
	case code == "consumers_waiting" && p.OnlyGaps:
		return "consumers_gap"
	}
	return code
}

// StoppedGroups returns the consumers that are not running. Only viewers get their names.
func (p overviewPage) StoppedGroups() []string {
	if p.Waiting == nil || p.Waiting.Value == nil {
		return nil
	}
	return p.Waiting.Value.Stopped()
}

// Has reports whether code is one of the reasons for the health status.
func (p overviewPage) Has(code string) bool {
	return slices.ContainsFunc(p.Health.Reasons, func(r overview.Reason) bool { return r.Code == code })
}

// WaitsFirst reports whether the consumers' waits belong at the top. Those of abandoned groups alone do not.
func (p overviewPage) WaitsFirst() bool {
	return p.Waiting != nil && p.Waiting.Value != nil &&
		slices.ContainsFunc(p.Waiting.Value.Waits, func(w waits.Wait) bool { return w.Problem || w.Kind != waits.NoMembers && w.Kind != waits.Stalled })
}
