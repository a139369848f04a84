package store

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/db"
	"github.com/postrider/postrider/relay/internal/db/position"
)

const (
	guardTimeout = 10 * time.Second
	// A relay waits so long for a control topic that may recover. It cannot wait for ever, because it does not need one.
	ledgerWait = time.Minute
	loadAgain  = 200 * time.Millisecond
	// The last look at the server delays a restart after a lost lock, so it is short.
	lastLookTimeout = time.Second
	saveEvery       = 2 * time.Second
	resampleEvery   = time.Minute
)

// Guard keeps a relay without lanes from publishing the events of a copied table. The lane group does that for other
// relays. Such a relay may lack the ACLs of the control topic, and may share its outbox.name with unrelated tables,
// so neither stops it.
type Guard struct {
	Site   *position.Site
	Config *config.Config
	Queue  Queue
	Log    *slog.Logger

	unchecked bool             // Admit could not read the binding, but a later call may
	saved     position.Binding // the zero value unless the name is bound to this table
	sampledAt time.Time
	sampledOf position.Witness // the event that had been published last by then
}

// Admit returns an error if the table is a copy. Otherwise it binds the name, if that is free.
func (g *Guard) Admit(ctx context.Context) error {
	if _, err := g.Site.Refresh(ctx); err != nil {
		return err
	}
	bound, err := g.load(ctx)
	first := !g.unchecked
	if g.unchecked = err != nil && relay.AsSetup(err) == nil; err != nil {
		if first && ctx.Err() == nil {
			g.Log.Warn("the control topic is unavailable, so a copy of this table will not be recognized", "error", err.Error())
		}
		return ctx.Err()
	}
	relation, err := g.Site.Relate(ctx, bound)
	if err != nil {
		return err
	}
	if relation == position.Copy {
		return g.Site.Ledger.Refuse(bound)
	}
	// These relays save no progress, so only the topics can say what a restored or an unrecognized copy has inherited.
	if relation == position.Successor || relation == position.Another && position.SameNames(bound.Table, g.Site.Table()) {
		if err := g.Site.Inherit(ctx, position.Inheritance{Relation: relation, Expired: true}); err != nil {
			return err
		}
	}
	if relation == position.Another {
		g.Log.Warn("outbox.name belongs to another table; give this outbox a unique name, and its own topics if its database is a copy, such as staging",
			"other_table", bound.Table)
		return nil
	}
	g.Site.Adopt(bound.Origin)
	g.saved = bound
	g.saved.Table = g.Site.Table()
	g.save(ctx)
	return nil
}

// load gives up at once if an operator would have to act, as when an ACL is missing.
func (g *Guard) load(ctx context.Context) (bound position.Binding, err error) {
	for began := time.Now(); ; {
		loading, cancel := context.WithTimeout(ctx, guardTimeout)
		bound, err = g.Site.Ledger.Load(loading)
		cancel()
		if err == nil || relay.AsSetup(err) != nil || time.Since(began) > ledgerWait || pause(ctx, loadAgain) != nil {
			return bound, err
		}
	}
}

// Keep updates the binding until ctx ends, and once more then, because a relay that stops may have seen its server
// go down. That lets a successor at another address start.
func (g *Guard) Keep(ctx context.Context) {
	tick := time.NewTicker(saveEvery)
	defer tick.Stop()
	for g.unchecked || g.saved.Table != "" {
		select {
		case <-tick.C:
			if !g.unchecked {
				g.save(ctx)
			} else if err := g.Admit(ctx); relay.AsSetup(err) != nil {
				g.Log.Error("this relay will be refused at its next start", "error", err.Error())
			}
		case <-ctx.Done():
			if g.unchecked {
				return
			}
			ctx = context.WithoutCancel(ctx)
			looking, cancel := context.WithTimeout(ctx, lastLookTimeout)
			defer cancel()
			_, _ = g.Site.Refresh(looking) // An error shows in the binding.
			ending, cancel := context.WithTimeout(ctx, lastLookTimeout)
			defer cancel()
			g.save(ending)
			return
		}
	}
}

// save writes the binding if it has changed. A failure is left to the next call.
func (g *Guard) save(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, guardTimeout)
	defer cancel()
	now, was := g.Site.Binding(), g.saved.Origin
	now.Sample = g.saved.Sample
	urgent := now.Sample == position.Witness{} && g.Queue.SQL().KeepsSent()
	if last := now.Origin.Last; !now.Origin.Down && (g.sampledAt.IsZero() || last != g.sampledOf && (urgent || time.Since(g.sampledAt) > resampleEvery)) {
		g.sampledAt, g.sampledOf = time.Now(), last
		now.Sample = g.sample(ctx, last)
	}
	if was != nil && now.Sample == g.saved.Sample && was.SameServer(*now.Origin) && was.Down == now.Origin.Down &&
		len(was.Addresses) == len(now.Origin.Addresses) {
		return
	}
	now.Origin.Addresses = g.addresses(ctx)
	if err := g.Site.Ledger.Save(ctx, now); err != nil {
		g.sampledAt = time.Time{}
		g.Log.Debug("cannot record the outbox's table in the control topic", "error", err.Error())
		return
	}
	g.saved = now
}

// addresses returns this relay's known addresses, and those that other relays have recorded since it started. A relay whose
// address is lost would be refused after a restart of the server. It leaves half of the time for the write that follows.
func (g *Guard) addresses(ctx context.Context) string {
	deadline, _ := ctx.Deadline()
	ctx, cancel := context.WithTimeout(ctx, time.Until(deadline)/2)
	defer cancel()
	if bound, err := g.Site.Ledger.Load(ctx); err == nil && position.SameTable(bound.Table, g.Site.Table()) && g.Site.HasUsed(bound.Origin) {
		g.Site.Adopt(bound.Origin)
	}
	return g.Site.Binding().Origin.Addresses
}

// sample chooses the row by which copies are recognized. It keeps its choice for as long as the table has the row,
// since a copy lacks all that is newer than itself. It never takes an old sent row, which shards that were cloned
// from one database have in common.
func (g *Guard) sample(ctx context.Context, last position.Witness) position.Witness {
	kept := g.saved.Sample
	if has, err := g.Site.Holds(ctx, kept); has || err != nil {
		return kept
	}
	row := last.Row
	if row == "" || !g.Queue.SQL().KeepsSent() {
		waiting, _ := g.Queue.List(ctx, relay.Filter{States: waitingStates, Limit: 1})
		if len(waiting) == 0 {
			return kept
		}
		row = string(waiting[0].Row)
	}
	if sample, err := sampleOf(ctx, g.Config, g.Queue, row); err == nil && sample.Row != "" {
		return sample
	}
	return kept
}

// sampleOf returns the zero value if the table lacks the row. Unrelated tables can have equal ids, so the hash covers
// the time and the payload too.
func sampleOf(ctx context.Context, cfg *config.Config, q Queue, row string) (sample position.Witness, err error) {
	if !isRowID(q, row) {
		return sample, nil
	}
	err = q.SQL().ReadRows(ctx, []string{row}, func(r *relay.EventRow) error {
		id := strings.TrimPrefix(r.ID, cfg.Outbox.EventIDPrefix)
		sample = position.WitnessOf(row, id, position.Digest(r.AggregateID, r.CreatedAt.UnixMicro(), string(r.Payload)))
		return nil
	})
	return sample, err
}

// isRowID checks an id that comes from Kafka, because a plain table puts it into SQL as it is.
func isRowID(q Queue, row string) bool {
	return row != "" && (q.SQL().Mapped != nil || db.IsInteger(row))
}
