package console

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
)

const deadLetterSample = 10

func init() {
	planners["replay-letters"] = deadLetterPlanner("replay", deadletters.Replayed)
	planners["discard-letters"] = deadLetterPlanner("discard", deadletters.Discarded)
}

type letterPlan struct {
	Act       deadletters.Act
	Selection ops.AuditSelection
	Topic     string // the dead-letter topic that has the act's positions
}

func deadLetterPlanner(verb string, to deadletters.State) planner {
	return func(s *Server, ctx context.Context, query url.Values) (_ *plan, err error) {
		act := deadletters.Act{Do: to, WithEarlier: to == deadletters.Replayed, DryRun: true, Follow: true}
		if act.Filter, err = ops.ParseDeadLetterFilter(query, "limit"); err != nil {
			return nil, err
		}
		if act.Limit, err = deadLetterLimit(query, ops.DefaultLimit, ops.DefaultLimit); err != nil {
			return nil, err
		}
		g, err := s.consumerGroup(ctx, act.Filter.Group)
		if err != nil {
			return nil, err
		}
		if act, err = g.Restrict(act); err != nil {
			return nil, err
		}
		found, err := g.Run(ctx, act)
		if err != nil {
			return nil, deadLetterError(err)
		}
		p := describeDeadLetterPlan(verb, act, found)
		p.Letters = &letterPlan{act.Confirmed(found), ops.DeadLetterSelection(act.Filter, found.Letters...), g.DeadLetterTopic()}
		return p, nil
	}
}

func describeDeadLetterPlan(verb string, act deadletters.Act, found deadletters.Result) *plan {
	f := act.Filter
	p := &plan{Count: int64(found.Done), More: found.Beyond > 0, Args: []string{"deadletters", verb}, IDs: f.IDs}
	for _, flag := range [][2]string{{"--group", f.Group}, {"--origin", f.Topic}, {"--type", f.Type}, {"--key", f.Key}, {"--class", f.Class}, {"--error", f.Error}} {
		if flag[1] != "" {
			p.Args = append(p.Args, flag[:]...)
		}
	}
	if p.Args = append(p.Args, "--limit", strconv.Itoa(min(found.Done, act.Limit))); act.WithEarlier {
		p.Args = append(p.Args, "--with-earlier")
	}
	if p.Count > 0 {
		p.Topics = []topicCount{{f.Topic, p.Count}}
	}
	var selected deadletters.Selection
	for i := range found.Letters {
		selected.Add(found.Letters[i].Facts)
	}
	if p.NonBlocking = selected.OtherClient+selected.Skipped > 0; act.Do == deadletters.Replayed {
		p.Warnings = selected.ReplayWarnings()
	}
	if len(found.Absent) > 0 { // their errors could describe records from other services' topics
		p.Warnings = append(p.Warnings, fmt.Sprintf("no open record matches %d of the %d ids", len(found.Absent), len(f.IDs)))
	}
	if len(found.Blocked) > 0 {
		p.Warnings = append(p.Warnings, stayBlocked(found))
	}
	for _, l := range found.Letters[:min(len(found.Letters), deadLetterSample)] {
		p.Sample = append(p.Sample, planItem{EventID: l.EventID, Type: l.Type, Key: ops.DeadLetterOf(&l).Key, Error: ops.DeadLetterCause(l.Class, l.Reason)})
	}
	return p
}

func stayBlocked(res deadletters.Result) string {
	return "these keys stay blocked until you also replay or discard their later records: " + ops.NameKeys(res.Blocked)
}

func (s *Server) runDeadLetterAct(ctx context.Context, action string, p *letterPlan, x execution) (out outcome, err error) {
	act := p.Act
	b, err := s.backend(ctx)
	if err != nil {
		return out, err
	}
	g, err := s.consumerGroup(ctx, act.Filter.Group)
	if err != nil {
		return out, err
	}
	if p.Topic != g.DeadLetterTopic() { // The plan of an older relay names neither its topic nor its records.
		return out, problem(http.StatusConflict, "job.plan_expired")
	}
	act.By, act.Why, out.EventIDs = x.Actor, x.Reason, p.Selection.EventIDs
	act.Progress = func(done int) { x.Progress(int64(done), false) }
	audit := ops.Audit{Table: s.Config.Table().Name, Actor: x.Actor, Reason: x.Reason}
	out.AuditID, err = ops.Audited(ctx, b.Store.Queue().SQL(), audit, action, p.Selection, x.Warn, func() (int64, error) {
		res, err := g.Run(ctx, act)
		if out.Done = int64(res.Done); len(res.Blocked) > 0 {
			x.Warn(stayBlocked(res))
		}
		if res.Followed > 0 {
			x.Warn(fmt.Sprintf("later events of these keys that arrived meanwhile were replayed too (%d)", res.Followed))
		}
		return int64(res.Done + res.Followed), err
	})
	return out, err
}
