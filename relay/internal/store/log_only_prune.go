package store

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/retention"
	"github.com/postrider/postrider/relay/internal/retention/archive"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// outboxPassTime bounds a background pass over the outbox table, so that the parked table gets its turn.
const outboxPassTime = 30 * time.Second

// PruneOptions are those of Outbox.Pruner.
type PruneOptions struct {
	Logger     *slog.Logger
	Background bool // it runs beside this process's relay
	Find       Finder
}

// Pruner covers both tables. Only the outbox table is archived, because parked rows are copies.
func (l *logOnly) Pruner(_ context.Context, o PruneOptions) (*retention.Pruner, error) {
	r := l.cfg.Retention
	pruner := &retention.Pruner{Table: l.queue, Policy: retention.Policy{Sent: r.Sent, Dead: r.Dead}, Batch: r.Batch}
	pruner.BeforeDelete = l.deleteOutboxRowsFirst
	if r.Sent > 0 {
		unrecorded := map[string]bool{}
		pruner.Upkeep = func(ctx context.Context, dryRun bool) (int64, error) {
			before := len(unrecorded)
			n, err := l.prunePublished(ctx, o, unrecorded, dryRun)
			if len(unrecorded) > before {
				orDiscard(o.Logger).Warn("expired rows are kept because Kafka has no record of them; an UPDATE may have brought them into outbox.where",
					"rows", len(unrecorded), "fix", diagnosis.Say("list them with ").Run("postrider verify").Say(", and publish them with ").Run("postrider events replay EVENT_ID"))
			}
			return n, err
		}
	}
	return pruner, nil
}

// prunePublished deletes the old rows that were published. The others are the only copy if the log is lost.
func (l *logOnly) prunePublished(ctx context.Context, o PruneOptions, unrecorded map[string]bool, dryRun bool) (total int64, err error) {
	rows, err := l.outboxRows(ctx)
	if err != nil {
		return 0, err
	}
	table := rows.AsSent()
	if refusal := l.Can(ctx, SelectByAge); refusal != nil {
		if any, err := table.List(ctx, event.Filter{Limit: 1}); len(any) == 0 { // services delete their rows at once
			return 0, err
		}
		return 0, refusal
	}
	if err := table.CheckCascade(ctx); err != nil {
		return 0, err
	}
	expired, err := table.Expired(ctx, retention.Policy{Sent: l.cfg.Retention.Sent})
	if err != nil {
		return 0, err
	}
	s, err := openSource(ctx, l.cfg, nil)
	if err != nil {
		return 0, err
	}
	defer s.Close()
	published := s.published(rows, l.SQL(), o.Find, func(ctx context.Context) (map[string]bool, error) {
		return s.notPassed(ctx, o.Background, catchUpTimeout)
	})
	published.unrecorded = unrecorded
	guard := l.dropGuard(o.Logger)
	began, timeUp := time.Now(), errors.New("time is up")
	err = published.each(ctx, table, expired, func(ids []string) error {
		if err := guard.Check(ctx); err != nil { // Without its parked row, an unsent event looks published.
			return err
		}
		if dryRun {
			total += int64(len(ids))
			return nil
		}
		n, err := l.remove(ctx, rows, table, ids)
		if total += n; err == nil && o.Background && time.Since(began) > outboxPassTime {
			return timeUp
		}
		return err
	})
	if errors.Is(err, timeUp) {
		err = nil
	}
	return total, err
}

// remove deletes outbox rows, and archives them first if that is configured. table says which of them count as sent.
func (l *logOnly) remove(ctx context.Context, rows *table.Unmarked, table *sqlstore.Admin, ids []string) (total int64, err error) {
	r, sent := l.cfg.Retention, &sentCopies{parked: l.SQL()}
	for batch := range slices.Chunk(ids, r.Batch) {
		if r.Mode == "archive" {
			topics, err := sent.topics(ctx, table, batch)
			if err != nil {
				return total, err
			}
			if batch, err = archive.Save(ctx, table, r.ArchiveDir, table.RowIn(batch), topics); err != nil {
				return total, err
			}
		}
		n, err := rows.Delete(ctx, batch)
		if total += n; err != nil {
			return total, err
		}
	}
	return total, nil
}

// deleteOutboxRowsFirst returns the parked rows that may go. Without its parked row, the outbox row of a dead or
// discarded event would count as published.
func (l *logOnly) deleteOutboxRowsFirst(ctx context.Context, parked *sqlstore.Admin, where string) (ids []string, err error) {
	matches, err := parked.Query(ctx, "SELECT "+parked.Row+", CASE WHEN "+parked.Sent()+" THEN 1 END, "+
		"CASE WHEN "+namesTopic+" THEN 1 END FROM "+parked.Table+" WHERE "+where)
	if err != nil {
		return nil, err
	}
	var deadIDs, withTopic []string
	for _, m := range matches {
		switch {
		case m[2].Valid:
			withTopic = append(withTopic, m[0].String)
		case m[1].Valid:
			ids = append(ids, m[0].String)
		default:
			deadIDs = append(deadIDs, m[0].String)
		}
	}
	if withTopic, err = l.withoutRedirects(ctx, withTopic); err != nil {
		return nil, err
	}
	if ids = append(ids, withTopic...); len(deadIDs) == 0 {
		return ids, nil
	}
	dead, err := parked.Rows(ctx, deadIDs)
	if err == nil {
		dead, err = l.deleteOutboxRows(ctx, dead)
	}
	if unreadable(err) { // keeping the state is safe
		return ids, nil
	}
	_, gone := splitIDs(RowIDs(dead))
	return append(ids, gone...), err
}

// deleteOutboxRows returns those of the parked rows that have no outbox row afterwards.
func (l *logOnly) deleteOutboxRows(ctx context.Context, dead []event.EventRow) ([]event.EventRow, error) {
	rows, err := l.outboxRows(ctx)
	if err != nil {
		return nil, err
	}
	found, err := findTwins(ctx, rows.SQL(), eventsOf(dead))
	if err != nil {
		return nil, err
	}
	var ids []string
	for i := range dead {
		if row := found.of(&dead[i].Event); row != nil {
			ids = append(ids, string(row.Row))
		}
	}
	if len(ids) > 0 {
		if err := rows.SQL().CheckCascade(ctx); err != nil {
			return nil, err
		}
	}
	if _, err := l.remove(ctx, rows, rows.SQL(), ids); err != nil {
		return nil, err
	}
	return withoutRows(ctx, rows, dead, "")
}

// withoutRedirects drops the ids of sent parked rows that hold the topic of an event that is still in the outbox table.
func (l *logOnly) withoutRedirects(ctx context.Context, ids []string) ([]string, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	rows, err := l.historyRows(ctx, event.Filter{})
	if rows == nil {
		return ids, err
	}
	needed, err := redirectedAmong(ctx, l.SQL(), rows.SQL(), ids)
	return slices.DeleteFunc(ids, func(id string) bool { return needed[id] != "" }), err
}
