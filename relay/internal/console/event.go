package console

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/verify"
	"github.com/postrider/postrider/relay/internal/ops/waits"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/text/duration"
)

const (
	// A page waits briefly for Kafka, shows the row, and then asks again with the longer limit.
	pageTraceWait = time.Second
	maxTraceWait  = 8 * time.Second
	// blockerTimeout keeps a table without a status index from delaying the row.
	blockerTimeout = 3 * time.Second
)

func init() {
	register(
		route{"GET", "/event", Viewer, asPage("event", (*Server).traceEvent)},
		route{"GET", "/api/v1/event", Viewer, asJSON((*Server).traceEvent)},
	)
}

type eventTrace struct {
	verify.Trace
	Wait         *ops.Waiting     `json:"waiting_for,omitempty"`
	PayloadBytes *int             `json:"payload_bytes"`
	Blocks       []ops.Event      `json:"blocks,omitempty"` // the first events that wait for it
	Replayed     bool             `json:"replayed"`
	Discards     []ops.AuditEntry `json:"discards,omitempty"` // of a discarded event, newest first
	KafkaError   *errorView       `json:"kafka_error,omitempty"`

	GroupRepairs map[string]*repairStatus `json:"repairs,omitempty"` // of its closed dead letters, by group

	Type          string         `json:"-"`
	Contents      *ops.Revealed  `json:"-"` // It is set only under postrider dev.
	Pending       bool           `json:"-"` // a longer wait for Kafka may show more
	Live          bool           `json:"-"` // the trace is likely to change soon
	FullURL       string         `json:"-"` // this page with the longest wait
	Repairs       []repairLink   `json:"-"`
	LetterRepairs []letterRepair `json:"-"`
}

// requestedEvent returns the row that the id parameter names, or nil. The id is not in the path because proxies
// and browsers rewrite slashes and dots there.
func (s *Server) requestedEvent(r *http.Request) (*Backend, *event.EventRow, error) {
	id := r.URL.Query().Get("id")
	if id == "" {
		return nil, nil, problem(http.StatusBadRequest, "event.id.invalid_request")
	}
	b, err := s.backend(r.Context())
	if err != nil {
		return nil, nil, err
	}
	row, err := ops.FindEvent(r.Context(), b.Store, id)
	return b, row, err
}

func (s *Server) traceEvent(r *http.Request) (*eventTrace, error) {
	b, row, err := s.requestedEvent(r)
	if err != nil {
		return nil, err
	}
	wait, err := s.traceWait(r, row != nil)
	if err != nil {
		return nil, err
	}
	query := r.URL.Query()
	o := verify.TraceOptions{EventID: strings.TrimSpace(query.Get("id")), Topic: cmp.Or(strings.TrimSpace(query.Get("topic")), verify.DefaultTopic(&s.Config.Config))}
	if row != nil {
		o.EventID = row.ID
		// Live updates need the topic to keep following an event whose row is deleted once it is sent.
		if to, failure := new(s.Config.Router()).Route(&row.Event); failure == nil {
			o.Topic = to.Topic
		}
	} else if o.Topic == "" {
		return nil, problem(http.StatusNotFound, "event.row.not_found", clipText(200, o.EventID))
	}
	t := &eventTrace{Trace: verify.NewTrace(o.EventID), FullURL: s.url("/event", "id", o.EventID, "topic", o.Topic, "wait", maxTraceWait)}
	if row != nil && row.State != event.StateSent {
		t.Record.State = "unsent"
	} else {
		ctx, cancel := context.WithTimeout(r.Context(), wait)
		defer cancel()
		err := s.followEvent(ctx, &t.Trace, row, o)
		t.GroupRepairs = s.groupRepairs(ctx, t.Groups)
		if setup := diagnosis.As(err); row == nil && setup != nil && setup.Kind == diagnosis.NotFound {
			return nil, problem(http.StatusNotFound, "event.record.not_found", clipText(200, o.EventID), o.Topic)
		}
		if ctx.Err() != nil {
			t.Pending = wait < maxTraceWait
			t.KafkaError = s.describeError(r, &httpError{status: http.StatusServiceUnavailable, key: "event.kafka.timeout", args: []any{wait}, cause: err})
		} else if err != nil {
			t.KafkaError = s.describeError(r, kafkaDown(err))
		}
	}
	if row != nil {
		s.describeRow(r.Context(), b, t, row)
		if t.Type = row.Type; s.Development && identityFrom(r.Context()).Role >= Operator {
			t.Contents = ops.MaskedContents(&s.Config.Config, row)
		}
	}
	t.LetterRepairs = s.letterRepairs(t.Groups)
	t.Live = t.Live || slices.ContainsFunc(t.Groups, func(g verify.Group) bool {
		return t.GroupRepairs[g.Group].Pending() || g.Wait != nil && g.Wait.Kind != waits.NoMembers || g.Wait == nil && g.Passed != nil && !*g.Passed
	})
	return t, nil
}

func (s *Server) traceWait(r *http.Request, hasRow bool) (time.Duration, error) {
	if text := r.URL.Query().Get("wait"); text != "" {
		wait, err := duration.Parse(text)
		if err != nil || wait < time.Millisecond || wait > maxTraceWait {
			return 0, problem(http.StatusBadRequest, "events.range.invalid_request", "wait", time.Millisecond, maxTraceWait)
		}
		return wait, nil
	}
	if hasRow && !s.isAPI(r) {
		return pageTraceWait, nil
	}
	return maxTraceWait, nil
}

// followEvent fills in the record and its consumers.
func (s *Server) followEvent(ctx context.Context, trace *verify.Trace, row *event.EventRow, o verify.TraceOptions) error {
	cfg := s.Config.Linked(nil)
	if err := cfg.Cluster.Reach(ctx); err != nil {
		return err
	}
	o.Watcher = s.Overview.Watcher()
	return verify.With(ctx, cfg, func(checker *verify.Checker) (err error) {
		*trace, err = checker.Follow(ctx, row, o)
		return err
	})
}

func (s *Server) describeRow(ctx context.Context, b *Backend, t *eventTrace, row *event.EventRow) {
	if t.Row = new(ops.EventOf(row)); row.Payload != nil {
		t.PayloadBytes = new(len(row.Payload))
	}
	t.Replayed = event.Replayed(&row.Event)
	ctx, cancel := context.WithTimeout(ctx, ops.TimeLimit(blockerTimeout))
	defer cancel()
	var err error
	if t.Wait, err = ops.WhyWaiting(ctx, &s.Config.Config, b.Store, row); err != nil {
		t.Unseen = append(t.Unseen, diagnosis.Say("older events of the key: ").Then(diagnosis.Message(err)))
	} else if t.Wait != nil {
		t.Wait.Message = s.invocation().Complete(t.Wait.Message)
		t.Waiting, t.Live = t.Wait.Message, !row.Discarded
	} else { // consumers are about to read it
		t.Live = t.Pending || time.Since(cmp.Or(row.SentAt, row.UpdatedAt)).Abs() < time.Minute
	}
	if t.Blocks, err = ops.WaitingBehind(ctx, &s.Config.Config, b.Store, row); err != nil {
		t.Unseen = append(t.Unseen, diagnosis.Say("later events of the key: ").Then(diagnosis.Message(err)))
	}
	self, state := event.Filter{EventIDs: []string{row.ID}}, row.State
	if row.Discarded {
		state = event.StateDiscarded
		if t.Discards, err = ops.DiscardsOf(ctx, b.Store, s.Config.Table().Name, row.ID, row.LastError); err != nil {
			t.Unseen = append(t.Unseen, diagnosis.Say("who discarded it: ").Then(diagnosis.Message(err)))
		}
	} else if row.BlocksKey {
		state = sqlstore.StateAhead
	} else if t.Row.Scheduled {
		state = event.StateScheduled
	} else if state == event.StateSending {
		expired, err := b.Store.List(ctx, event.Filter{EventIDs: self.EventIDs, States: []event.State{event.StateAbandoned}})
		if err == nil && len(expired) > 0 {
			state = event.StateAbandoned
		}
	}
	t.Repairs = s.repairLinks(self, true, state)
}
