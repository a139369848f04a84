package main

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

// statusesAtOnce is high because most of the time goes into waiting for Kafka, or watching for a stall.
const statusesAtOnce = 32

type outboxStatus struct {
	ops.Summary
	Status *ops.Status `json:"status"` // null if the table cannot be read
	err    error
}

func (c *cli) statusAll(ctx context.Context, loaded *config.Loaded) error {
	outboxes, errs := c.listOutboxes(ctx, loaded, false)
	statuses := inspectAll(ctx, c, outboxes, statusesAtOnce, readOutboxStatus)
	if ctx.Err() != nil {
		return because(ctx, ctx.Err())
	}
	slices.SortFunc(statuses, func(a, b outboxStatus) int { return ops.WorstFirst(a.Summary, b.Summary) })
	for _, s := range statuses {
		in := c.invocation()
		if in.Outbox = s.Name; s.Status != nil {
			completeStatus(in, s.Status)
		}
		if s.Reason != nil && c.format == "json" { // the table shortens it first
			*s.Reason = in.Complete(advice.Parse(*s.Reason)).String()
		}
	}
	printed := c.print(map[string]any{"outboxes": statuses, "problems": c.messages(errs)}, func(t *table) {
		t.header("OUTBOX", "HEALTH", "WAITING", "FAILED", "DEAD", "OLDEST", "RELAYS", "REASON")
		for _, s := range statuses {
			in := c.invocation()
			in.Outbox = s.Name
			reason := in.Complete(advice.Parse(cut(strings.ReplaceAll(*cmp.Or(s.Reason, new("")), "\n", "; "), 200))).String()
			if s.Health == ops.HealthFailing && len(s.StatesToRepair) > 0 {
				reason += in.Complete(diagnosis.Say("; see ").Run("postrider events list --status " + strings.Join(s.StatesToRepair, ","))).String()
			}
			if s.Status == nil {
				t.row(s.Name, s.Health, "-", "-", "-", "-", "-", reason)
				continue
			}
			var relays any = relayCount(s.Status)
			if len(s.Status.Lanes)+len(s.Status.Relays) == 0 { // An embedded or remote relay may run it.
				relays = "-"
			}
			t.row(s.Name, s.Health, ops.CountText(s.Waiting), ops.CountText(s.Failed), ops.CountText(s.Dead), age(seconds64(s.OldestPendingAge)), relays, reason)
		}
	})
	var failed outboxErrors
	for _, s := range statuses {
		failed.add(s.Name, s.err)
	}
	return c.finish(append(append(errs, failed.list()...), printed))
}

func seconds64(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// relayCount is how many relays own lanes or stand by, or else answer at http.listen.
func relayCount(s *ops.Status) int {
	if len(s.Lanes) == 0 && len(s.Relays) > 0 && condition.FailureIn(s.Relays[0]) == "" {
		return 1
	}
	relays, _ := shares(s.Lanes)
	return relays
}

func readOutboxStatus(ctx context.Context, cfg *store.Target) outboxStatus {
	done := cfg.Shared.Turn(ctx, dburl.Scope(cfg.StoreURL()))
	outbox, err := store.Open(ctx, cfg, store.Read)
	done()
	var s ops.Status
	var ahead bool
	if err == nil {
		defer func() { _ = outbox.Close() }()
		s, _, err = readStatus(ctx, cfg, outbox)
	}
	if err == nil {
		ahead, err = ops.DatedAhead(ctx, outbox.Queue(), s.Outbox.BlockedKeys)
	}
	if err = tooSlow(err); err != nil {
		return outboxStatus{Summary: ops.Summarize(cfg.Outbox.Name, event.Counts{}, ops.Symptoms{Down: err.Error()}), err: err}
	}
	var r condition.Status
	if len(s.Relays) > 0 {
		r = s.Relays[0]
	}
	symptoms := ops.Symptoms{Down: condition.FailureIn(r), Stalled: *cmp.Or(s.Stalled, new("")),
		Trouble: cmp.Or(r.DatabaseTrouble, r.KafkaTrouble, r.SourceTrouble, r.UnmarkedDetail, store.WrongMode(ctx, outbox))}
	if s.Log != nil && s.Log.Error != nil {
		symptoms.Trouble = *s.Log.Error
	}
	if len(s.Lanes) > 0 && relayCount(&s) == 0 {
		symptoms.Trouble = cmp.Or(symptoms.Trouble, "no relay owns its lanes")
	}
	n := s.Outbox
	symptoms.UnknownRows, symptoms.DatedAhead = n.UnknownStatus.Value, ahead
	counts := event.Counts{New: n.New, Failed: n.Failed, Dead: n.Dead, OldestPendingAge: seconds64(n.OldestPendingAge)}
	if symptoms.Down != "" {
		err = errors.New(symptoms.Down)
	}
	return outboxStatus{Summary: ops.Summarize(cfg.Outbox.Name, counts, symptoms), Status: &s, err: err}
}
