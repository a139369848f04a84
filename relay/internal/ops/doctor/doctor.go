// Package doctor diagnoses an outbox, its database and its Kafka cluster without changing them.
package doctor

import (
	"cmp"
	"context"
	"database/sql"
	"slices"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/format"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/ops/waits"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/store/tenant"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

const (
	sampleRows   = 1000
	checkTimeout = 45 * time.Second // above the drivers' own limits, whose errors say more
	day          = 24 * time.Hour
)

// Options configures Run.
type Options struct {
	Config    *store.Target
	Connect   func(context.Context) (*sql.DB, error) // must not create the database
	MaxAge    time.Duration                          // of an unsent event or an open transaction
	InboxOnly bool
	Listed    bool               // under outboxes, so commands need --outbox
	Tailing   int                // outboxes of the configuration that read the log of this one's server
	Capacity  *Capacity          // collects the needs of a list, in place of a note for each outbox
	Namesakes *tenant.Namesakes  // nil leaves other schemas alone
	Ignore    []string           // findings to report as notes
	Relays    []condition.Status // as in /api/v1/status; fetched from http.listen if nil

	Invocation    advice.Invocation // completes the suggested commands
	OwnTopicsOnly bool              // the reader may not learn about topics that could be another outbox's
	Periodic      bool              // leaves out the sample of keys, which is too heavy to repeat
	Watcher       *waits.Watcher    // what is already known about the groups' offsets; may be nil
	ListedSince   time.Time         // the Watcher's listing of groups is reused if it is newer
}

type doctor struct {
	Options
	*preflight.Report
	dialect     db.Dialect
	db          *sql.DB
	box         store.Outbox     // nil if the table cannot be inspected
	store       store.Queue      // of box
	seen        []event.EventRow // their topics are checked
	routed      []string         // cached by eventTopics
	hasRecent   bool             // eventTopics has found rows
	allTopics   bool             // those rows show every topic
	relays      string           // what http.listen says
	relayError  bool             // that relay reports why it cannot publish
	hasPosition bool             // the outbox stores a log position
	groups      []string         // with rows in inbox_parked
	hasInbox    bool             // inbox_events is readable
	noRelay     bool             // no lane has an owner
}

// Run runs every check that it can. It fails only if ctx ends.
func Run(ctx context.Context, o Options) (*preflight.Report, error) {
	d := &doctor{Options: o, Report: preflight.NewReport(), dialect: store.Dialect(&o.Config.Config), hasPosition: store.LogPosition.RuledOut(&o.Config.Config) == nil}
	d.Watcher = cmp.Or(o.Watcher, waits.NewWatcher(o.Config))
	connected := d.check(ctx, "database.connection", func(ctx context.Context) (err error) {
		d.db, err = o.Connect(ctx)
		return d.withTableGrant(ctx, err)
	})
	if connected {
		defer func() { _ = d.db.Close() }()
		d.check(ctx, "database.long-transaction", d.transactions)
		d.check(ctx, "inbox.table", d.inbox)
		d.check(ctx, "inbox.blocked", d.blockedKeys)
	} else {
		d.Skip(diagnosis.Say("cannot connect to the database"), "database.*", "table.*", "log.*", "events.*", "duplicates.*", "order.*", "outbox.*", "inbox.*")
	}
	if !o.InboxOnly {
		_, err := format.Protection(&o.Config.Config)
		d.Record("protect.keys", err)
		_, err = format.Catalog(&o.Config.Config)
		d.Record("catalog.schemas", err)
		d.runningRelay(ctx)
		if connected {
			d.outbox(ctx)
		}
		d.check(ctx, "kafka.connection", d.kafka)
		if connected {
			d.check(ctx, "table.dropped", d.droppedTable)
		}
		d.capacity()
		d.check(ctx, "kafka.open-transaction", d.withKafka(d.kafkaTransactions))
		d.check(ctx, "registry.connection", d.registry)
		if connected && d.hasPosition {
			d.check(ctx, "log.position", d.logPosition)
			d.check(ctx, "log.retention", d.logRetention)
			d.check(ctx, "log.disk", d.unlimitedSlot)
			d.check(ctx, "log.upgrade", d.upgrade)
			d.check(ctx, "kafka.acl", d.withKafka(d.resumeACL))
		}
		d.check(ctx, "events.stalled", d.stalled)
	}
	if o.InboxOnly && len(o.Config.Kafka) == 0 {
		d.Skip(diagnosis.Say("kafka.bootstrap.servers is not set"), "inbox.waiting")
	}
	d.check(ctx, "inbox.waiting", d.withKafka(d.consumers))
	if !o.InboxOnly {
		d.check(ctx, preflight.MovingKeys, d.withKafka(d.takeover))
	}
	if d.store != nil {
		d.Invocation.NoErrors = !d.store.SQL().StoresErrors()
		_ = d.box.Close()
	}
	d.finish()
	return d.Report, ctx.Err()
}

func (d *doctor) outbox(ctx context.Context) {
	d.check(ctx, "log.slot", d.slots)
	d.check(ctx, "database.failover", d.failover)
	d.check(ctx, "table.open", d.openStore)
	if d.Config.Relay.Source == config.SourceTail {
		d.check(ctx, "log.setup", d.logSetup)
		d.check(ctx, "log.setup", d.slotLimits)
	}
	d.check(ctx, "table.open", d.refusals)
	d.check(ctx, "events.unknown-status", d.leftState)
	d.check(ctx, idNamesake, d.namesakes)
	if d.store == nil {
		d.Skip(diagnosis.Say("the table cannot be inspected yet"), "table.*", "events.*", "duplicates.*", "order.*", "outbox.*")
		return
	}
	d.check(ctx, "events.stalled", d.backlog)
	d.check(ctx, "events.abandoned", d.abandoned)
	d.check(ctx, "events.unknown-status", d.unknownStatus)
	d.check(ctx, "table.cascade", d.cascade)
	d.check(ctx, "table.privileges", d.deletePrivilege)
	if d.box.Can(ctx, store.CountBacklog) != nil {
		d.check(ctx, "outbox.growing", d.logOnlyGrowth)
		for _, warning := range d.store.Diagnoses().Warnings() {
			d.Note("table.warning", warning)
		}
		d.Skip(diagnosis.Say("in log-only mode, only parked events are inspected"), "table.time-zone", "events.postponed", "duplicates.event-id", "order.*")
		return
	}
	d.tableWarnings()
	d.check(ctx, "table.mode", d.released)
	d.check(ctx, "table.time-zone", d.timeZone)
	d.check(ctx, "table.id-range", d.idRange)
	d.check(ctx, "order.*", d.newestEvents)
	d.check(ctx, "outbox.growing", d.growth)
	d.check(ctx, "events.postponed", d.postponed)
}

func (d *doctor) check(ctx context.Context, id string, run func(context.Context) error) bool {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	return ctx.Err() == nil && d.Record(id, run(ctx))
}

func (d *doctor) finish() {
	if d.Listed {
		d.Invocation.Outbox = d.Config.Outbox.Name
	}
	d.Complete(d.Invocation)
	for _, list := range [][]preflight.Finding{d.Findings, d.Notes} {
		for i := range list {
			list[i].Cause = cmp.Or(list[i].Cause, causes[list[i].ID], "the check failed")
			list[i].Warning = list[i].Warning && !slices.Contains(d.Ignore, list[i].ID)
		}
	}
	found := d.Findings
	d.Findings = found[:0]
	var last []preflight.Finding
	for _, f := range found {
		switch {
		case slices.Contains(d.Ignore, f.ID):
			d.Notes = append(d.Notes, f)
		case slices.Contains(symptoms, f.ID):
			last = append(last, f)
		default:
			d.Findings = append(d.Findings, f)
		}
	}
	d.Findings = append(d.Findings, last...)
}
