package tenant

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/source/db/position"
	"github.com/postrider/postrider/relay/internal/source/lineage"
	"github.com/postrider/postrider/relay/internal/store"
)

// newcomer is a tenant that has never been relayed under its present name.
type newcomer struct {
	cfg    *store.Target
	unsent []event.EventRow // the oldest ones, with their payloads
	oldest time.Time        // when the oldest row was created; zero if the table does not say
	// renamed is set once it has taken over the progress of a tenant that is gone.
	renamed bool
}

func inspectNewcomer(ctx context.Context, cfg *store.Target) (n *newcomer, err error) {
	const sampleRows, sampleBytes = 100, 1 << 20
	n = &newcomer{cfg: cfg}
	q, err := store.OpenQueue(ctx, cfg, store.Read)
	if err != nil {
		return n, err
	}
	defer func() { _ = q.Close() }()
	unsent, err := q.List(ctx, event.Filter{States: store.WaitingStates, Limit: sampleRows})
	if err != nil || len(unsent) == 0 {
		return n, err
	}
	if n.oldest, err = oldestRow(ctx, q.SQL()); err != nil {
		return n, err
	}
	var size int64
	return n, q.SQL().ReadRows(ctx, store.RowIDs(unsent), func(row *event.EventRow) error {
		if size < sampleBytes {
			n.unsent, size = append(n.unsent, *row), size+row.Size()
		}
		return nil
	})
}

// refuseCopies binds each newcomer that shares an unsent event with the original, and returns the others.
func refuseCopies(ctx context.Context, original *store.Target, newcomers []*newcomer, log *slog.Logger) (rest []*newcomer, err error) {
	q, err := store.OpenQueue(ctx, original, store.Read)
	if err != nil {
		return newcomers, err
	}
	defer func() { _ = q.Close() }()
	table, err := q.Identity(ctx)
	if err != nil {
		return newcomers, err
	}
	for _, n := range newcomers {
		var copied bool
		err := q.SQL().ReadRows(ctx, store.RowIDs(n.unsent), func(row *event.EventRow) error {
			id := strings.TrimPrefix(row.ID, original.Outbox.EventIDPrefix)
			copied = copied || slices.ContainsFunc(n.unsent, func(own event.EventRow) bool {
				return own.Row == row.Row && strings.TrimPrefix(own.ID, n.cfg.Outbox.EventIDPrefix) == id &&
					own.CreatedAt.Equal(row.CreatedAt) && own.AggregateID == row.AggregateID && bytes.Equal(own.Payload, row.Payload)
			})
			return nil
		})
		if err != nil {
			return newcomers, err
		}
		if !copied {
			rest = append(rest, n)
		} else if err := n.bindAsCopy(ctx, table, log); err != nil {
			return newcomers, fmt.Errorf("record that outbox %s is a copy: %w", n.cfg.Outbox.Name, diagnosis.Opaque(err)) // It must not pass for the original's fault.
		}
	}
	return rest, nil
}

// searchTopicsFor bounds how long a new tenant's first events wait for refuseIfPublished.
const searchTopicsFor = 10 * time.Second

// refuseIfPublished binds a newcomer as a copy if another tenant has published one of its unsent events. That finds
// the copies whose original has since deleted the rows. The search needs ACLs that a relay may lack, and a failure
// risks only duplicates, so it does not hold the tenant back.
func (n *newcomer) refuseIfPublished(ctx context.Context, others []*store.Target, locator func(*store.Target) store.Locator, log *slog.Logger) error {
	deletes := n.cfg.Table().AfterSend == "delete"
	pruned := n.cfg.Retention.Sent > 0 && time.Since(n.unsent[0].CreatedAt) > n.cfg.Retention.Sent
	if n.renamed || !deletes && !pruned {
		return nil
	}
	search, cancel := context.WithTimeout(ctx, searchTopicsFor)
	defer cancel()
	searched := map[[2]string]bool{}
	for _, other := range others {
		destination := [2]string{other.Topic, other.Outbox.EventIDPrefix}
		if searched[destination] {
			continue
		}
		searched[destination] = true
		found, err := locator(other)(search, func(visit func(*event.EventRow) error) (err error) {
			for i := 0; err == nil && i < len(n.unsent); i++ {
				row := n.unsent[i]
				row.ID = other.Outbox.EventIDPrefix + strings.TrimPrefix(row.ID, n.cfg.Outbox.EventIDPrefix)
				err = visit(&row)
			}
			return err
		})
		if err != nil {
			log.Debug("cannot check whether another tenant has published a new tenant's events", "tenant_outbox", n.cfg.Outbox.Name, "error", err)
		}
		if slices.ContainsFunc(found, func(l store.Location) bool { return l.Receipt != nil }) {
			return n.bindAsCopy(ctx, "another tenant's table", log)
		}
	}
	return ctx.Err()
}

// bindAsCopy records the finding in Kafka, where it outlasts the original's rows. lanes reset replaces it.
func (n *newcomer) bindAsCopy(ctx context.Context, original string, log *slog.Logger) error {
	if store.CountLanes(ctx, n.cfg) > 0 { // Another process has been faster.
		return nil
	}
	site := lineage.NewSite(original, lineage.Options{Outbox: n.cfg.Outbox.Name})
	group, err := n.cfg.Cluster.Group(conn.Options{Logger: log}, store.GroupOptions(n.cfg, site))
	if err != nil {
		return err
	}
	defer group.Close()
	state, err := group.Guard.Survey(ctx, lineage.Confirm, false)
	if err != nil {
		return err
	}
	state.Next.Cloned = true
	return group.Guard.Rebind(ctx, state)
}

// followRenames marks the events that a newcomer's table had published under the name of a tenant that is gone.
func followRenames(ctx context.Context, gone []*store.Target, newcomers []*newcomer, log *slog.Logger) error {
	if len(newcomers) == 0 {
		return nil
	}
	for _, former := range gone {
		lanes, err := store.ReadLaneBindings(ctx, former)
		if err != nil {
			return err
		}
		addresses := store.AddressesOf(former)
		lanes = slices.DeleteFunc(lanes, func(l progress.Metadata) bool {
			return l.Origin == nil || l.At == 0 || !addresses.In(l.Origin.Addresses)
		})
		for _, n := range newcomers {
			if err := n.succeed(ctx, former, lanes, log); err != nil {
				return err
			}
		}
	}
	return nil
}

// succeed takes the former tenant's progress unless something shows that its table was another one. Event ids may
// repeat between tenants, and a wrong mark would lose an event.
func (n *newcomer) succeed(ctx context.Context, former *store.Target, lanes []progress.Metadata, log *slog.Logger) error {
	existed := func(l progress.Metadata) bool { return n.oldest.Before(time.UnixMilli(l.At)) }
	if !slices.ContainsFunc(lanes, existed) {
		return nil
	}
	renamed := *n.cfg
	renamed.Outbox.EventIDPrefix = former.Outbox.EventIDPrefix
	q, err := store.OpenQueue(ctx, &renamed, store.Relay)
	if err != nil {
		return err
	}
	defer func() { _ = q.Close() }()
	table, err := q.Identity(ctx)
	if err != nil || former.StoreURL() == n.cfg.StoreURL() && !position.SameDatabase(table, lanes[0].Table) { // The schema lives on in another database.
		return err
	}
	var witnessed, found bool
	for _, l := range lanes {
		if l.Origin.Last != (position.Witness{}) && !found {
			if found, err = store.Continues(ctx, q, l.Origin.Last); err != nil {
				return err
			}
			witnessed = true
		}
	}
	olderThanProgress := !n.oldest.IsZero() && slices.ContainsFunc(lanes, func(l progress.Metadata) bool { return roundedUp(n.oldest).Before(time.UnixMilli(l.At)) })
	if !found && (witnessed && q.SQL().KeepsSent() || !olderThanProgress) {
		return nil
	}
	marked, err := store.TakeProgress(ctx, &renamed, former.Outbox.Name, lanes[0].Table, q, log)
	if setup := diagnosis.As(err); setup != nil && setup.Kind == diagnosis.Permission {
		log.Warn("the tenant seems to be renamed, but its former progress cannot be read; events may be published again", "tenant_outbox", n.cfg.Outbox.Name, "error", err)
		return nil
	}
	if n.renamed = err == nil; marked > 0 {
		log.Info("the tenant was renamed; events that it had published were marked as sent", "tenant_outbox", n.cfg.Outbox.Name, "former_outbox", former.Outbox.Name, "events", marked)
	}
	return err
}
