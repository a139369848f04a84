package console

import (
	"context"
	"fmt"
	"net/url"
	"strconv"

	"github.com/postrider/postrider/relay/deadletters"
	"github.com/postrider/postrider/relay/internal/deadfacts"
	"github.com/postrider/postrider/relay/internal/ops"
)

const deadLetterSample = 10

func init() {
	planners["replay-letters"] = deadLetterPlanner("replay", deadletters.Replayed)
	planners["discard-letters"] = deadLetterPlanner("discard", deadletters.Discarded)
}

type letterPlan struct {
	Act       deadletters.Act
	Selection ops.AuditSelection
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
		p, selection := describeDeadLetterPlan(verb, act, found), ops.DeadLetterSelection(act.Filter, found.Letters...)
		// Ending at the last counted record excludes later ones, even if others are closed meanwhile and free the limit.
		act.DryRun, act.Seen = false, map[int32]int64{}
		for i := range found.Letters {
			at := found.Letters[i].Position
			act.Seen[at.Partition] = max(act.Seen[at.Partition], at.Offset+1)
		}
		p.Letters = &letterPlan{act, selection}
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
	var selected deadfacts.Selection
	for i := range found.Letters {
		selected.Add(deadfacts.Of(&found.Letters[i]))
	}
	if p.NonBlocking = selected.OtherClient+selected.Skipped > 0; act.Do == deadletters.Replayed {
		p.Warnings = selected.ReplayWarnings()
	}
	if len(found.Absent) > 0 { // their errors could describe records from other services' topics
		p.Warnings = append(p.Warnings, fmt.Sprintf("no open record matches %d of the %d ids", len(found.Absent), len(f.IDs)))
	}
	if found.Done > 0 && found.Behind > 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf("records of class behind stay open (%d) and keep their keys blocked; replay or discard them too", found.Behind))
	}
	for _, l := range found.Letters[:min(len(found.Letters), deadLetterSample)] {
		p.Sample = append(p.Sample, planItem{EventID: l.EventID, Type: l.Type, Key: ops.DeadLetterOf(&l).Key, Error: l.Reason})
	}
	return p
}

func (s *Server) runDeadLetterAct(ctx context.Context, action string, act deadletters.Act, selection ops.AuditSelection, x execution) (out outcome, err error) {
	b, err := s.backend(ctx)
	if err != nil {
		return out, err
	}
	g, err := s.consumerGroup(ctx, act.Filter.Group)
	if err != nil {
		return out, err
	}
	act.By, act.Progress = x.Actor, func(done int) { x.Progress(int64(done), false) }
	audit := ops.Audit{Table: s.Config.Table().Name, Actor: x.Actor, Reason: x.Reason}
	out.AuditID, err = ops.Audited(ctx, b.Store.Queue().SQL(), audit, action, selection, x.Warn, func() (int64, error) {
		res, err := g.Run(ctx, act)
		if out.Done = int64(res.Done); res.Behind > 0 {
			x.Warn("keys are still blocked by records of later events; see the group's blocked keys")
		}
		return out.Done, err
	})
	return out, err
}
