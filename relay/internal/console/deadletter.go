package console

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/kafka/copytopic"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
)

func init() {
	register(
		route{"GET", "/deadletter", Viewer, asPage("deadletter", (*Server).showDeadLetter)},
		route{"GET", "/api/v1/deadletter", Viewer, asJSON((*Server).showDeadLetter)},
		route{"POST", "/deadletter/reveal", Operator, asPage("deadletter", (*Server).revealDeadLetter)},
		route{"POST", "/api/v1/deadletter/reveal", Operator, asJSON((*Server).revealDeadLetter)},
	)
}

type deadLetterDetail struct {
	ops.DeadLetter
	ops.Chain
	*ops.Revealed
	FailedAgain *ops.DeadLetter `json:"failed_again,omitempty"` // the event's newest record, if this one was replayed before it
	Repair      *repairStatus   `json:"repair,omitempty"`       // unless it has failed again
	Published   string          `json:"-"`                      // the original record's time
}

// RemedyKey returns the message that says what to do about the record, or "".
func (d *deadLetterDetail) RemedyKey() string {
	if d.State != string(deadletters.Open) || !slices.Contains(ops.DeadLetterClasses, d.Class) {
		return ""
	}
	if d.TooOld {
		return "deadletters.remedy.horizon"
	}
	if d.Class == string(consumer.ClassBehind) && d.BlockedBy == nil {
		return "deadletters.remedy.first"
	}
	return "deadletters.remedy." + d.Class
}

func (s *Server) requestedDeadLetter(r *http.Request) (*ops.GroupDeadLetters, *deadletters.Full, error) {
	id := strings.TrimSpace(r.URL.Query().Get("id"))
	if id == "" {
		return nil, nil, problem(http.StatusBadRequest, "deadletters.missing_parameter", "id")
	}
	g, err := s.consumerGroup(r.Context(), r.URL.Query().Get("group"))
	if err != nil {
		return nil, nil, err
	}
	l, err := g.Get(r.Context(), id)
	if err != nil {
		return nil, nil, deadLetterError(err)
	}
	return g, l, nil
}

func (s *Server) showDeadLetter(r *http.Request) (*deadLetterDetail, error) {
	g, l, err := s.requestedDeadLetter(r)
	if err != nil {
		return nil, err
	}
	return s.describeDeadLetter(r.Context(), g, l)
}

func (s *Server) describeDeadLetter(ctx context.Context, g *ops.GroupDeadLetters, l *deadletters.Full) (*deadLetterDetail, error) {
	chain, err := g.Chain(ctx, &l.Letter)
	if err != nil {
		return nil, deadLetterError(err)
	}
	detail := &deadLetterDetail{DeadLetter: ops.DeadLetterOf(&l.Letter), Chain: chain, Repair: s.repairOf(ctx, g.ConsumerGroup, &l.Letter)}
	for _, h := range l.Headers {
		if h.Key == copytopic.HeaderTime {
			detail.Published = string(h.Value)
		}
	}
	if l.State == deadletters.Replayed && l.EventID != "" {
		newest, err := g.Get(ctx, l.EventID)
		if err != nil {
			return nil, deadLetterError(err)
		}
		if newest.Position != l.Position && newest.EventID == l.EventID {
			detail.FailedAgain, detail.Repair = new(ops.DeadLetterOf(&newest.Letter)), nil
		}
	}
	return detail, nil
}

func (s *Server) revealDeadLetter(r *http.Request) (*deadLetterDetail, error) {
	g, l, err := s.requestedDeadLetter(r)
	if err != nil {
		return nil, err
	}
	detail, err := s.describeDeadLetter(r.Context(), g, l)
	if err != nil {
		return nil, err
	}
	b, err := s.backend(r.Context())
	if err != nil {
		return nil, err
	}
	detail.Revealed, err = s.reveal(r, func(audit ops.Audit) (*ops.Revealed, error) {
		return ops.RevealDeadLetter(r.Context(), &s.Config.Config, b.Store, audit, l)
	})
	return detail, err
}
