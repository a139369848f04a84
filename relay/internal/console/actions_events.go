package console

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/store"
)

// maxPlanEvents bounds the ids that a plan keeps in the relay's memory.
const maxPlanEvents = 50_000

func eventPlanner(verb string) planner {
	return func(s *Server, ctx context.Context, query url.Values) (*plan, error) {
		filter, err := s.repairFilter(verb, query)
		if err != nil {
			return nil, err
		}
		b, err := s.backend(ctx)
		if err != nil {
			return nil, err
		}
		p := &plan{IDs: filter.EventIDs}
		warn := func(text string) { p.Warnings = append(p.Warnings, text) }
		repair, err := ops.PlanRepair(ctx, b.Store, verb, filter, ops.RepairOptions{Warn: warn, ToTopic: strings.TrimSpace(query.Get("to_topic")),
			Router: new(s.Config.Router()), NeedsAge: !query.Has("no_header")})
		if ctx.Err() != nil { // even without an error, since the order check may have been cut short
			return nil, problem(http.StatusServiceUnavailable, "action.timeout", verb)
		}
		if errors.Is(err, ops.ErrNoAge) {
			return nil, &httpError{status: http.StatusBadRequest, key: "action.no_header_required", cause: err}
		} else if err != nil {
			return nil, err
		}
		if p.setTopics(repair.Topics); query.Has("no_header") {
			warn("the records will not show their age, so " + ops.ErrNoAge.Error())
		}
		p.Count, p.Skipped, p.More, p.Deletes, p.OutOfOrder = repair.Done, repair.Skipped, repair.More, repair.Deletes, repair.OutOfOrder
		if missing := ops.TopicWarning(ctx, s.Config, strings.TrimSpace(query.Get("to_topic"))); missing != "" {
			p.Warnings = slices.Insert(p.Warnings, 0, missing)
		}
		for _, refusal := range repair.Refused {
			warn(refusal.Error())
		}
		for _, row := range repair.Sample {
			p.Sample = append(p.Sample, planItem{EventID: row.ID, Type: row.Type, Key: row.Key, Error: row.LastError})
		}
		if _, err := ops.AuditEntries(ctx, b.Store, s.Config.Table().Name, "", 1); p.Count > 0 && diagnosis.As(err) != nil {
			warn("this action will not be audited: " + err.Error())
		}
		if verb == "replay" && len(p.Sample) > 0 {
			p.Warnings = append(p.Warnings, s.uselessReplays(ctx, p.Sample)...)
		}
		p.Args, p.Events = repairArgs(verb, query, filter, p.Count), repair
		return p, nil
	}
}

func (s *Server) repairFilter(verb string, query url.Values) (event.Filter, error) {
	filter, err := ops.ParseFilter(query, map[string][]string{"replay": {"after", "no_header"}, "retry": {"to_topic"}}[verb]...)
	filter.Limit = cmp.Or(filter.Limit, ops.DefaultLimit)
	switch {
	case err != nil:
	case query.Has("no_header") && !slices.Equal(query["no_header"], []string{"true"}):
		err = problem(http.StatusBadRequest, "deadletters.invalid_parameter", "no_header", "true")
	case filter.Limit > maxPlanEvents:
		err = problem(http.StatusBadRequest, "action.limit_too_high", formatNumber(maxPlanEvents))
	case verb == "replay":
		err = store.History.RuledOut(&s.Config.Config)
	}
	return filter, err
}

// repairArgs limits the command to count events, so that running it later cannot change more than were shown.
func repairArgs(verb string, query url.Values, filter event.Filter, count int64) []string {
	args := []string{"events", verb}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if name == "no_header" {
			args = append(args, "--no-header")
		} else if name != "id" && name != "limit" {
			args = append(args, "--"+strings.ReplaceAll(name, "_", "-"), strings.Join(query[name], ","))
		}
	}
	if count != int64(len(filter.EventIDs)) {
		args = append(args, "--limit", strconv.FormatInt(count, 10))
	}
	return args
}

func (s *Server) runRepair(ctx context.Context, repair *ops.Plan, query url.Values, x execution) (outcome, error) {
	b, err := s.backend(ctx)
	if err != nil {
		return outcome{}, err
	}
	res, err := repair.Run(ctx, b.Store, ops.ReplayOptions{NoHeader: query.Has("no_header"), RepairOptions: ops.RepairOptions{
		Audit: ops.Audit{Table: s.Config.Table().Name, Actor: x.Actor, Reason: x.Reason},
		Progress: func(done int64, _ int, waiting bool) {
			if x.Progress(done, waiting); !waiting {
				x.Checkpoint(remaining(query, repair.Period, repair.ContinueAfter(done)))
			}
		},
		Logger: s.Log, Warn: x.Warn, Grace: jobShutdownWait / 2,
	}})
	return outcome{Done: res.Done, AuditID: res.AuditID, EventIDs: repair.FirstEventIDs(), Remaining: remaining(query, repair.Period, res.After)}, err
}

// remaining returns the query for the events that a replay has not reached, or "" if after is.
func remaining(query url.Values, period event.Period, after string) string {
	if after == "" {
		return ""
	}
	rest := maps.Clone(query)
	maps.Copy(rest, ops.FilterValues(event.Filter{Period: period})) // By the time a replay continues, an age has moved past some events.
	rest.Set("after", after)
	rest.Set("status", string(event.StateSent))
	return rest.Encode()
}
