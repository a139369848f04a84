package doctor

import (
	"context"
	"fmt"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgdialect"
	"github.com/postrider/postrider/relay/internal/store"
)

const (
	maxLogBytes   = 1 << 30
	idTransaction = "database.long-transaction"
)

func (d *doctor) query(ctx context.Context, query string, args ...any) ([]db.Row, error) {
	return db.Querier(d.db, context.WithCancel)(ctx, query, args...)
}

func (d *doctor) addAll(id string, problems diagnosis.List, notes ...diagnosis.Text) {
	for _, p := range problems {
		d.Add(id, p.Reason, p.Fix)
	}
	for _, note := range notes {
		d.Note(id, note)
	}
}

func (d *doctor) transactions(ctx context.Context) error {
	found, hidden, err := d.dialect.OpenTransactions(ctx, d.query, d.MaxAge)
	if d.addAll(idTransaction, found); hidden != "" {
		d.Skip(diagnosis.Say(hidden), idTransaction)
	}
	return err
}

// slots reports any slot that is filling the disk, and a small one if log-only mode seems to have left it behind.
func (d *doctor) slots(ctx context.Context) error {
	found, err := d.dialect.UnreadSlots(ctx, d.query, maxLogBytes, !d.hasPosition)
	d.addAll("log.slot", found)
	return err
}

// AddAbandonedSlot adds a finding to a finished report.
func AddAbandonedSlot(r *preflight.Report, slot *diagnosis.Diagnosis, ignore []string) {
	d := &doctor{Options: Options{Ignore: ignore}, Report: preflight.NewReport()}
	d.Add("log.slot", slot.Reason, slot.Fix)
	d.finish()
	r.Findings, r.Notes = append(r.Findings, d.Findings...), append(r.Notes, d.Notes...)
}

// upgrade says beforehand what pg_upgrade does to a log position.
func (d *doctor) upgrade(ctx context.Context) error {
	if db.EngineOf(d.Config.StoreURL()) != outbox.Postgres {
		return nil
	}
	rows, err := d.query(ctx, "SELECT current_setting('server_version_num')")
	if len(rows) == 0 {
		return err
	}
	effect := "pg_upgrade keeps the replication slot only once it is drained, and the position in Kafka does not apply to the new server"
	if rows[0].Int(0) < 170000 {
		effect = "pg_upgrade discards the replication slot, and with it the unpublished events whose rows were deleted"
	}
	d.Note("log.upgrade", diagnosis.Say(effect+"; stop the writers and the relays, run ").Run("postrider run --until-drained").Say(", upgrade, "+
		"run ").Run("postrider source resume").Say(", and only then start the writers"))
	return err
}

// slotLimits checks that PostgreSQL has room for all outboxes that tail it, not only for the next one.
func (d *doctor) slotLimits(ctx context.Context) error {
	if d.Tailing < 2 || db.EngineOf(d.Config.StoreURL()) != outbox.Postgres {
		return nil
	}
	rows, err := d.query(ctx, "SELECT name, setting FROM pg_settings WHERE name IN ('max_replication_slots', 'max_wal_senders') ORDER BY 1")
	for _, row := range rows {
		if row.Int(1) < int64(d.Tailing) {
			d.Add("log.setup", fmt.Sprintf("%s is %d, but %d outboxes each need one, and each decodes the whole log", row[0].String, row.Int(1), d.Tailing),
				diagnosis.Say("poll and mark the rows of tenants: remove relay.source: tail, and leave log-only mode with ").Run("postrider mode apply").
					Say("\nor raise it, on the standbys first, and restart: ").SQL(fmt.Sprintf("ALTER SYSTEM SET %s = %d", row[0].String, d.Tailing+10)))
		}
	}
	return err
}

func (d *doctor) idRange(ctx context.Context) error {
	a := d.store.SQL()
	if !a.IntegerIDs() {
		return nil
	}
	found, err := d.dialect.IDRange(ctx, a.Query, a.Name, a.Columns.ID)
	d.addAll("table.id-range", found)
	return err
}

// failover inspects the primary, and the other hosts of database.url if they answer.
func (d *doctor) failover(ctx context.Context) error {
	var standbys []db.Standby
	for host, url := range dburl.EachHost(d.Config.StoreURL()) {
		within, cancel := context.WithTimeout(ctx, 3*time.Second)
		pool, err := store.OpenDatabase(within, url, false)
		if cancel(); err != nil {
			d.Skip(diagnosis.Say("cannot inspect "+host+": ").Then(diagnosis.Message(err)), "database.failover")
			continue
		}
		defer func() { _ = pool.Close() }()
		standbys = append(standbys, db.Standby{Host: host, Query: db.Querier(pool, context.WithCancel)})
	}
	problems, notes, err := d.dialect.Failover(ctx, d.query, standbys, d.hasPosition)
	d.addAll("database.failover", problems, notes...)
	return err
}

func (d *doctor) logRetention(ctx context.Context) error {
	problems, notes, err := d.dialect.LogRetention(ctx, d.query)
	d.addAll("log.retention", problems, notes...)
	return err
}

// unlimitedSlot is for log-only mode. The temporary slot of a relay that marks rows ends with its session.
func (d *doctor) unlimitedSlot(ctx context.Context) error {
	if db.EngineOf(d.Config.StoreURL()) != outbox.Postgres {
		return nil
	}
	risk, err := pgdialect.UnlimitedSlots(ctx, d.query)
	if risk != nil {
		d.Warn("log.disk", risk.Reason, risk.Fix)
	}
	return err
}
