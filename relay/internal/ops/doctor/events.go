package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/stall"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

const (
	fixMarks = "correct the trigger, constraint or privilege that rejects the update; the relay keeps trying"
)

var fixRun = diagnosis.Say("fix the other findings, then start a relay if none is running: ").Run("postrider run")

func (d *doctor) runningRelay(ctx context.Context) {
	if d.Config.Relay.Delivery != config.ExactlyOnce {
		d.Note("duplicates.delivery", diagnosis.Say("relay.delivery is at-least-once: a crash or a lost acknowledgment resends events"))
	}
	if d.Config.Relay.Claim == event.ClaimRows {
		d.Note("order.mode", diagnosis.Say("relay.claim is rows: several relays, or a crash, can reorder a key; lanes and single cannot"))
	}
	var reason string
	if d.Relays == nil {
		d.Relays, reason = ops.FetchRelays(ctx, &d.Config.Config)
	}
	relays := d.Relays
	if d.relays = "relay: " + reason; len(relays) == 0 {
		d.Skip(diagnosis.Say(d.relays), "duplicates.unmarked")
	}
	for _, r := range relays {
		parts := []string{r.State, r.StandbyFor, r.DatabaseTrouble, r.KafkaTrouble, r.SourceTrouble}
		d.relays += strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), ", ")
		d.relayError = d.relayError || r.DatabaseTrouble != "" || r.KafkaTrouble != ""
		if r.UnmarkedDetail != "" {
			d.Add("duplicates.unmarked", "the relay cannot mark "+r.UnmarkedDetail, diagnosis.Say(fixMarks))
		}
	}
}

func (d *doctor) sample(ctx context.Context, state event.State) ([]event.EventRow, error) {
	rows, err := d.store.List(ctx, event.Filter{States: []event.State{state}, Limit: sampleRows})
	d.seen = append(d.seen, rows...)
	return rows, err
}

func (d *doctor) backlog(ctx context.Context) error {
	n, err := d.store.Counts(ctx, sampleRows)
	if err != nil {
		return err
	}
	if index := d.store.SQL().ScheduleIndex; index != nil && n.Scheduled.Value >= sampleRows {
		d.Note("table.index", diagnosis.Say(ops.CountText(n.Scheduled)+" scheduled events can slow down polling; if they do, run this and restart the relays: ").Then(index))
	}
	if n.BlockedKeys.Value > 0 || !n.New.Exact {
		if err := d.datedAhead(ctx); err != nil {
			return err
		}
	}
	if n.OldestPendingAge > d.MaxAge {
		fix := fixRun
		if n.BlockedKeys.Value > 0 && d.nothingDue(ctx) {
			fix = diagnosis.Say("only blocked keys have events waiting; repair what blocks them: ").Run("postrider events list --status FAILED,DEAD")
			if d.found("events.dated-ahead") {
				fix = diagnosis.Say("only blocked keys have events waiting; see the finding events.dated-ahead")
			}
		} else if d.relayError {
			fix = diagnosis.Say("correct the error that the relay reports; events wait in the database meanwhile")
		}
		d.Add("events.stalled", fmt.Sprintf("the oldest unsent event is %s old; new: %s, sending: %s, failed: %s, blocked keys: %s; %s",
			n.OldestPendingAge.Round(time.Second), ops.CountText(n.New), ops.CountText(n.Sending), ops.CountText(n.Failed), ops.CountText(n.BlockedKeys), d.relays), fix)
	} else if !n.New.Exact && n.New.Value < sampleRows && n.Scheduled.Value >= sampleRows {
		d.Skip(diagnosis.Say("only part of the table was searched, because many scheduled events come first"), "events.stalled")
	} else if !n.New.Exact && n.New.Value < sampleRows {
		d.Skip(diagnosis.Say("only part of the table was searched; an index on the status column would cover all of it"), "events.stalled")
	}
	for _, s := range []struct {
		id    string
		state event.State
		count event.Count
	}{{"events.failed", event.StateFailed, n.Failed}, {"events.dead", event.StateDead, n.Dead}} {
		if s.count.Value == 0 {
			continue
		}
		rows, err := d.sample(ctx, s.state)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(rows, func(e event.EventRow) bool {
			return e.State == event.StateDead || e.RetryCount > 0 // a manual retry resets the count
		}); i >= 0 {
			e := &rows[i]
			show := advice.Invocation{EventID: e.ID}.Complete(diagnosis.Say("see the whole error and its remedy: ").Run("postrider events show EVENT_ID"))
			d.Add(s.id, fmt.Sprintf("%s %s, such as %.100q (attempts: %d, last error: %.300q)", ops.CountText(s.count), s.state, e.ID, e.RetryCount, ops.WithoutRemedy(e.LastError)),
				show.Say("\ncorrect the cause, then run: ").Run(fmt.Sprintf("postrider events retry --status %s", s.state)))
		}
	}
	return nil
}

// datedAhead reports new events that block their keys because they are neither due nor scheduled.
func (d *doctor) datedAhead(ctx context.Context) error {
	rows, err := d.store.SQL().ListAhead(ctx)
	if len(rows) == 0 {
		return err
	}
	e := &rows[0]
	d.Add("events.dated-ahead", fmt.Sprintf("%d of the sampled events, such as %.100q, due at %s", len(rows), e.ID, e.NextRetryAt.Format(time.RFC3339)),
		diagnosis.Say("correct the writer's clock or time zone, or outbox.time_zone; if the events are meant to be scheduled, check outbox.schedule_margin\n"+
			"each key goes on by itself when its event is due; to send them now: ").Run("postrider events retry --status AHEAD"))
	return nil
}

// nothingDue reports whether a relay would find neither a new event to send, nor a failed one to retry.
func (d *doctor) nothingDue(ctx context.Context) bool {
	if due, err := store.QueuedWork(ctx, d.store); err != nil || len(due) > 0 {
		return false
	}
	failed, err := d.store.List(ctx, event.Filter{States: []event.State{event.StateFailed}, Limit: sampleRows})
	return err == nil && !slices.ContainsFunc(failed, func(e event.EventRow) bool { return !sqlstore.NotDue(&e) })
}

// stalled finds what backlog cannot: unread log, and events without a creation time.
func (d *doctor) stalled(ctx context.Context) error {
	if d.store == nil || d.found("events.stalled", "log.position") || d.hasPosition && d.found("kafka.connection", "kafka.acl") {
		return nil
	}
	verdict, _ := stall.Check(ctx, &d.Config.Config, d.box, max(stall.Limit(&d.Config.Config), d.MaxAge), stall.Observed{Relays: d.Relays, NoRelay: d.noRelay}) // other checks report errors
	if verdict != "" {
		d.Add("events.stalled", verdict, d.stallFix(ctx))
	}
	return nil
}

// stallFix offers a restart only if the database shows no obstacle, which would outlast it.
func (d *doctor) stallFix(ctx context.Context) diagnosis.Text {
	const meanwhile = "events wait in the database meanwhile"
	work, _ := d.box.Work(ctx) // other checks report errors
	for _, w := range work {
		if w.Obstacle != "" {
			_, fix, _ := strings.Cut(w.Obstacle, "\n")
			return advice.Parse(cmp.Or(fix, "correct that cause")).Say("\nthe relay then continues by itself; " + meanwhile)
		}
	}
	if d.noRelay {
		return fixRun
	}
	return diagnosis.Say("correct that cause, or restart the relays; " + meanwhile)
}

func (d *doctor) abandoned(ctx context.Context) error {
	rows, err := d.sample(ctx, event.StateAbandoned)
	if len(rows) == 0 {
		return err
	}
	fix := diagnosis.Say("start a relay, which reclaims them: ").Run("postrider run")
	if w, err := ops.WhyWaiting(ctx, &d.Config.Config, d.box, &rows[0]); err == nil && w.BlockedBy != nil {
		fix = diagnosis.Say(fmt.Sprintf("a relay reclaims it once the older event %.100q of its key is sent or discarded", w.BlockedBy.EventID))
	}
	d.Add("events.abandoned", fmt.Sprintf("claims older than relay.claim_timeout (%s): %s, such as event %.100q", d.Config.Relay.ClaimTimeout,
		ops.CountText(event.Count{Value: int64(len(rows)), Exact: len(rows) < sampleRows}), rows[0].ID), fix)
	return nil
}

func (d *doctor) unknownStatus(ctx context.Context) error {
	n, err := d.store.CountUnknown(ctx)
	if n.Value > 0 {
		d.Add("events.unknown-status", "rows whose status is not in outbox.states: "+ops.CountText(n),
			diagnosis.Say("list them: ").Run("postrider events list --status UNKNOWN").Say("\ncorrect the rows or outbox.states"))
	} else if err == nil && !n.Exact {
		d.Skip(diagnosis.Say("only part of the table was searched; an index on the status column would cover all of it"), "events.unknown-status")
	}
	return err
}

// leftState predicts that the first relay will refuse to start.
func (d *doctor) leftState(ctx context.Context) error {
	if d.store == nil && !d.Config.LogOnly() || d.Config.Outbox.Preset != "none" {
		return nil
	}
	if first, _ := store.FirstStart(ctx, d.Config); !first { // The checks of Kafka report its errors.
		return nil
	}
	refusal, err := ops.LeftState(ctx, d.Config, d.store)
	if refusal != nil {
		d.Add("events.unknown-status", "the first relay will not start: "+refusal.Thing+" "+refusal.Reason, refusal.Fix)
	}
	return err
}

// now returns the database's time.
func (d *doctor) now(ctx context.Context) (time.Time, error) {
	a := d.store.SQL()
	rows, err := a.Query(ctx, "SELECT "+a.Now)
	if err != nil {
		return time.Time{}, err
	}
	micros, err := strconv.ParseInt(rows[0][0].String, 10, 64)
	return time.UnixMicro(micros), err
}

// postponed looks for sampled failed events that wait longer than any retry would.
func (d *doctor) postponed(ctx context.Context) error {
	now, err := d.now(ctx)
	if err != nil {
		return err
	}
	retry := d.Config.Relay.Retry
	limit := now.Add(2 * slices.Max(append([]time.Duration{day / 2, retry.Backoff.Max}, retry.Schedule...)))
	var ids []string
	for _, e := range d.seen {
		if e.State == event.StateFailed {
			ids = append(ids, string(e.Row))
		}
	}
	a := d.store.SQL()
	column := a.Columns.NextRetryAt
	if len(ids) == 0 || column == "" {
		return nil
	}
	// Micros is NULL for infinity.
	rows, err := a.Query(ctx, fmt.Sprintf("SELECT %[1]s, %[2]s FROM %[3]s WHERE %[4]s AND %[2]s IS NOT NULL AND NOT (%[5]s) AND coalesce(%[6]s > %[7]d, TRUE) ORDER BY 1",
		a.Row, a.Text(column), a.Table, a.RowIn(ids), a.Due, a.Micros(column), limit.UnixMicro()))
	if err != nil {
		return err
	}
	ids = nil
	for _, r := range rows {
		ids = append(ids, r[0].String)
	}
	if len(ids) > 0 {
		d.Add("events.postponed", fmt.Sprintf("%d of the sampled events, such as row %s, due at %s", len(ids), ids[0], rows[0][1].String),
			diagnosis.Say("if none of them was postponed on purpose, publish them now: ").SQL(a.MakeDue(ids)))
	}
	return nil
}
