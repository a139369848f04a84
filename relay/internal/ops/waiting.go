package ops

import (
	"context"
	"fmt"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

const unconfirmed = store.Unconfirmed

// Waiting says why an event has not been sent.
type Waiting struct {
	// Reason is discarded, dead, unconfirmed, unknown_status, claimed, blocked, not_due or due.
	Reason       string         `json:"reason"`
	Message      diagnosis.Text `json:"message"`
	BlockedBy    *Event         `json:"blocked_by,omitempty"`
	ClaimExpired bool           `json:"-"`
}

// WhyWaiting returns nil for an event that was sent.
func WhyWaiting(ctx context.Context, cfg *config.Config, store store.Outbox, row *event.EventRow) (*Waiting, error) {
	switch {
	case row.State == event.StateSent:
		return nil, nil
	case row.Discarded:
		return &Waiting{Reason: "discarded", Message: diagnosis.Say("discarded by an operator; it will not be sent")}, nil
	case row.State == event.StateDead:
		var dead = diagnosis.Say("dead; fix the cause and run ").Run("postrider events retry EVENT_ID").Say(", or ").Run("postrider events discard EVENT_ID --reason TEXT")
		return &Waiting{Reason: "dead", Message: advice.Invocation{EventID: row.ID}.Complete(dead)}, nil
	case row.Status == unconfirmed:
		return &Waiting{Reason: "unconfirmed", Message: diagnosis.Say("it is not known whether the log position has passed this row; see ").Run("postrider source show")}, nil
	case row.State == event.StateUnknown:
		return &Waiting{Reason: "unknown_status", Message: diagnosis.Say("its status is not in outbox.states, so no relay reads it")}, nil
	}
	older, err := blockingEvent(ctx, cfg, store, row)
	switch {
	case err != nil:
		return nil, err
	case row.State == event.StateSending && (older == nil || older.State == event.StateSending): // claims come in batches
		return describeClaim(ctx, cfg, store, row)
	case older != nil && older.BlocksKey:
		return &Waiting{Reason: "blocked", BlockedBy: new(EventOf(older)),
			Message: diagnosis.Say(fmt.Sprintf("blocked by the older event %s of its key, which is not due until %s", older.ID, older.NextRetryAt.Format(time.RFC3339)))}, nil
	case older != nil:
		return &Waiting{Reason: "blocked", BlockedBy: new(EventOf(older)),
			Message: diagnosis.Say(fmt.Sprintf("blocked by the older event %s of its key, which is %s", older.ID, older.State))}, nil
	case row.BlocksKey:
		var why = diagnosis.Say(", and blocks its key because it is not scheduled; check its writer's clock and time zone and outbox.schedule_margin, " +
			"or send it now: ").Run("postrider events retry EVENT_ID")
		return &Waiting{Reason: "not_due", Message: diagnosis.Say("not due until " + row.NextRetryAt.Format(time.RFC3339)).Then(advice.Invocation{EventID: row.ID}.Complete(why))}, nil
	}
	if sqlstore.NotDue(row) {
		return &Waiting{Reason: "not_due", Message: diagnosis.Say("not due until " + row.NextRetryAt.Format(time.RFC3339))}, nil
	}
	return &Waiting{Reason: "due", Message: diagnosis.Say("due, and waiting for a relay; if this lasts, see ").Run("postrider status").Say(" and the relay's log")}, nil
}

// describeClaim asks the database, whose clock decides when a claim expires.
func describeClaim(ctx context.Context, cfg *config.Config, store store.Outbox, row *event.EventRow) (*Waiting, error) {
	expired, err := store.List(ctx, event.Filter{EventIDs: []string{row.ID}, States: []event.State{event.StateAbandoned}, Limit: 1})
	if err != nil {
		return nil, err
	}
	if len(expired) == 0 {
		return &Waiting{Reason: "claimed", Message: diagnosis.Say(fmt.Sprintf("claimed by a relay; a claim expires after %s", cfg.Relay.ClaimTimeout))}, nil
	}
	return &Waiting{Reason: "claimed", ClaimExpired: true, Message: diagnosis.Say(fmt.Sprintf("its claim has expired after %s, and it is waiting for a relay to reclaim it; if this lasts, see ", cfg.Relay.ClaimTimeout)).
		Run("postrider status").
		Say(" and the relay's log")}, nil
}

func blockingEvent(ctx context.Context, cfg *config.Config, store store.Outbox, row *event.EventRow) (*event.EventRow, error) {
	if row.Key == nil || *row.Key == "" {
		return nil, nil
	}
	blocking := []event.State{event.StateFailed, event.StateSending}
	if !cfg.Table().Own && cfg.Outbox.Columns.NextRetryAt != "" {
		blocking = append(blocking, sqlstore.StateAhead)
	}
	if cfg.Relay.Retry.OnDead != event.OnDeadSkip {
		blocking = append(blocking, event.StateDead)
	}
	first, err := store.List(ctx, event.Filter{Key: *row.Key, States: blocking, Limit: 1})
	if err != nil || len(first) == 0 {
		return nil, err
	}
	if older, err := store.Precedes(ctx, &first[0], row); err != nil || !older {
		return nil, err
	}
	return &first[0], nil
}

// WaitingBehind returns the first few events that a failed, dead or future one holds back.
func WaitingBehind(ctx context.Context, cfg *config.Config, store store.Outbox, row *event.EventRow) (events []Event, err error) {
	blocks := row.BlocksKey || row.State == event.StateFailed || row.State == event.StateDead && !row.Discarded && cfg.Relay.Retry.OnDead != event.OnDeadSkip
	if !blocks || row.Key == nil || *row.Key == "" {
		return nil, nil
	}
	rows, err := store.Queue().SQL().BacklogOfKey(ctx, *row.Key, planSample)
	for i := range rows {
		if !Scheduled(&rows[i]) && rows[i].ID != row.ID {
			events = append(events, EventOf(&rows[i]))
		}
	}
	return events, err
}
