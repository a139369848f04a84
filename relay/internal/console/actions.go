package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/ops"
)

func init() {
	register(
		route{"GET", "/actions/{action}", Operator, (*Server).previewPage},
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
	// Set by planQuery.
	ID        string     `json:"plan,omitempty"` // empty if there is nothing to do
	ExpiresAt time.Time  `json:"expires_at,omitzero"`
	Action    string     `json:"action"`
	Filter    url.Values `json:"filter"`
	Command   string     `json:"command,omitempty"`
	Program   string     `json:"-"` // It starts the command, and is empty in a plan from an older relay.

	// Set by the planner.
	Count      int64      `json:"count"`
	Skipped    int64      `json:"skipped"`
	More       bool       `json:"more"`
	Deletes    bool       `json:"deletes"`
	OutOfOrder int        `json:"out_of_order"`
	Warnings   []string   `json:"warnings,omitempty"`
	Sample     []planItem `json:"sample,omitempty"`

	Topics     []topicCount `json:"topics,omitempty"`      // that the events are for now, the largest first
	MoreTopics int          `json:"more_topics,omitempty"` // beyond maxPlanTopics

	NonBlocking bool `json:"-"` // Some of its dead letters do not block their keys.

	Args []string `json:"-"` // the CLI's subcommand and flags
	IDs  []string `json:"-"` // its positional arguments
	// What to change, which is only what was counted. One of them is set.
	Events  *ops.Plan   `json:"-"`
	Letters *letterPlan `json:"-"`
	Keys    *keyPlan    `json:"-"`

	run             func(context.Context, execution) (outcome, error) // set by bind
	shared, claimed bool                                              // other relays know it; this one may run it. Guarded by jobs.mu
}

// bind makes a plan runnable on this relay.
func (s *Server) bind(p *plan) *plan {
	p.run = func(ctx context.Context, x execution) (outcome, error) {
		switch {
		case p.Events != nil:
			return s.runRepair(ctx, p.Events, p.Filter, x)
		case p.Letters != nil:
			return s.runDeadLetterAct(ctx, p.Action, p.Letters, x)
		case p.Keys != nil:
			return s.runRelease(ctx, p.Keys, x)
		}
		return outcome{}, errors.New("the preview was made by a newer relay; confirm it there")
	}
	return p
}

// maxPlanTopics keeps a plan small enough to share, if a template has given each event its own topic.
const maxPlanTopics = 500

type topicCount struct {
	Topic string `json:"topic"`
	Count int64  `json:"count"`
}

func (p *plan) setTopics(counts map[string]int64) {
	for topic, n := range counts {
		p.Topics = append(p.Topics, topicCount{clipText(249, topic), n})
	}
	slices.SortFunc(p.Topics, func(a, b topicCount) int { return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Topic, b.Topic)) })
	p.Topics, p.MoreTopics = p.Topics[:min(len(counts), maxPlanTopics)], max(0, len(counts)-maxPlanTopics)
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
	Checkpoint    func(remaining string) // where to continue if the relay is killed
	Warn          func(string)
}

type outcome struct {
	Done      int64
	AuditID   string
	EventIDs  []string // the first that it selected
	Remaining string   // the query for the events not reached, if it differs from the plan's
}

func (s *Server) planAction(r *http.Request) (*plan, error) {
	return s.planQuery(r.Context(), r.PathValue("action"), r.URL.RawQuery)
}

// planQuery passes over the parameters that ignore names.
func (s *Server) planQuery(ctx context.Context, action, rawQuery string, ignore ...string) (*plan, error) {
	if planners[action] == nil {
		return nil, problem(http.StatusNotFound, "error.not_found")
	}
	// URL.Query drops malformed parameters and filters ignore empty ones. Either would widen the selection.
	query, err := url.ParseQuery(rawQuery)
	if err != nil {
		return nil, invalidActionRequest(err)
	}
	for _, name := range ignore {
		query.Del(name)
	}
	for name, values := range query {
		if slices.Contains(values, "") {
			return nil, problem(http.StatusBadRequest, "action.empty_filter", name)
		}
	}
	p, err := planners[action](s, ctx, query)
	if err != nil {
		return nil, err
	}
	p.Action, p.Filter = action, query
	if s.listURL() != "" && len(p.Args) > 0 {
		p.Args = append(p.Args, "--outbox", s.Config.Outbox.Name)
	}
	if p.Count > 0 {
		p.Program = "postrider" // Scripts run a standalone relay's command with their own configuration.
		if s.Invocation.Embedded {
			p.Program = s.Invocation.Program(s.Config.Outbox.Name)
		}
		p.Command = p.command("REASON")
		s.jobs.addPlan(s.bind(p))
	}
	return p, nil
}

// Discards reports whether the action gives up on events.
func (p *plan) Discards() bool { return strings.HasPrefix(p.Action, "discard") }

func (p *plan) command(reason string) string {
	words := append(slices.Clone(p.Args), "--reason", reason, "--yes")
	if slices.ContainsFunc(p.IDs, func(id string) bool { return strings.HasPrefix(id, "-") }) {
		words = append(words, "--")
	}
	return cmp.Or(p.Program, "postrider") + " " + shellquote.Join(append(words, p.IDs...))
}

func invalidActionRequest(cause error) error {
	if errors.As(cause, new(*http.MaxBytesError)) {
		return cause
	}
	return &httpError{status: http.StatusBadRequest, key: "error.invalid_request", cause: cause}
}
