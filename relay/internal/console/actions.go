package console

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/shellquote"
)

func init() {
	register(
		route{"GET", "/actions/{action}", Operator, asPage("action", (*Server).planAction)},
		route{"GET", "/api/v1/actions/{action}", Operator, asJSON((*Server).planAction)},
	)
}

// planner selects what an action would change, without changing it.
type planner func(s *Server, ctx context.Context, query url.Values) (*plan, error)

// planners is keyed by action. Each needs the messages action.<action>.title and action.<action>.help.
var planners = map[string]planner{
	"retry":   eventPlanner("retry"),
	"discard": eventPlanner("discard"),
	"replay":  eventPlanner("replay"),
}

// plan is an action that awaits confirmation. It is not modified once it is stored.
type plan struct {
	// Set by planAction.
	ID        string     `json:"plan,omitempty"` // empty if there is nothing to do
	ExpiresAt time.Time  `json:"expires_at,omitzero"`
	Action    string     `json:"action"`
	Filter    url.Values `json:"filter"`
	Command   string     `json:"command,omitempty"`

	// Set by the planner.
	Count      int64      `json:"count"`
	Skipped    int64      `json:"skipped"`
	More       bool       `json:"more"`
	Deletes    bool       `json:"deletes"`
	OutOfOrder int        `json:"out_of_order"`
	Warnings   []string   `json:"warnings,omitempty"`
	Sample     []planItem `json:"sample,omitempty"`

	args, ids    []string // the CLI's subcommand and flags, and its positional arguments
	noReasonFlag bool
	run          func(context.Context, execution) (outcome, error) // must change only what was counted
}

type planItem struct {
	EventID string  `json:"event_id"`
	Type    string  `json:"event_type"`
	Key     *string `json:"key"`
	Error   string  `json:"error,omitempty"`
}

// execution connects a running plan to its job.
type execution struct {
	Actor, Reason string
	Progress      func(done int64, waiting bool)
	Warn          func(string)
}

type outcome struct {
	Done      int64
	AuditID   string
	Remaining string // the query for the events not reached, if it differs from the plan's
}

func (s *Server) planAction(r *http.Request) (*plan, error) {
	action := r.PathValue("action")
	newPlan, ok := planners[action]
	if !ok {
		return nil, problem(http.StatusNotFound, "error.not_found")
	}
	// URL.Query drops malformed parameters and filters ignore empty ones. Either would widen the selection.
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, invalidActionRequest(err)
	}
	for name, values := range query {
		if slices.Contains(values, "") {
			return nil, problem(http.StatusBadRequest, "action.empty_filter", name)
		}
	}
	p, err := newPlan(s, r.Context(), query)
	if err != nil {
		return nil, err
	}
	p.Action, p.Filter = action, query
	if p.Count > 0 {
		p.Command = p.command("REASON")
		s.jobs.addPlan(p)
	}
	return p, nil
}

// Discards reports whether the action gives up on events.
func (p *plan) Discards() bool { return strings.HasPrefix(p.Action, "discard") }

func (p *plan) command(reason string) string {
	words := append([]string{"postrider"}, p.args...)
	if !p.noReasonFlag {
		words = append(words, "--reason", reason)
	}
	words = append(words, "--yes")
	if slices.ContainsFunc(p.ids, func(id string) bool { return strings.HasPrefix(id, "-") }) {
		words = append(words, "--")
	}
	return shellquote.Join(append(words, p.ids...))
}

func invalidActionRequest(cause error) error {
	if errors.As(cause, new(*http.MaxBytesError)) {
		return cause
	}
	return &httpError{status: http.StatusBadRequest, key: "error.invalid_request", cause: cause}
}
