package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/kafka/binding"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/lineage"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/store/dropped"
)

// openStore opens the table with the relay's options, so that the same checks run.
func (d *doctor) openStore(ctx context.Context) error {
	outbox, err := store.Inspect(ctx, d.Config, d.Report)
	if err == nil {
		d.box, d.store = outbox, outbox.Queue()
	} else if setup := diagnosis.As(err); setup != nil && setup.Kind == diagnosis.Permission {
		d.Record("table.privileges", err)
		return nil
	}
	return err
}

func (d *doctor) refusals(ctx context.Context) error {
	refusals, err := store.Refusals(ctx, d.Config, d.box)
	d.Diagnose(refusals...)
	return err
}

// withTableGrant replaces a refused connection's GRANT with the relay's, which names the table and what it needs.
func (d *doctor) withTableGrant(ctx context.Context, refused error) error {
	if _, hidden := errors.AsType[*db.HiddenError](refused); !hidden || d.InboxOnly {
		return refused
	}
	outbox, err := store.Open(ctx, d.Config, store.Check)
	if err == nil {
		_ = outbox.Close()
	}
	if diagnosis.As(err) == nil {
		return refused
	}
	return err
}

func (d *doctor) released(ctx context.Context) error { return store.CheckMode(ctx, d.box) }

func (d *doctor) droppedTable(ctx context.Context) error {
	if d.found("kafka.connection") || len(d.Config.Kafka) == 0 {
		return nil
	}
	err := store.CheckDropped(ctx, d.Config)
	if d.store == nil && !errors.Is(err, dropped.ErrDropped) { // table.open has reported the cause.
		return nil
	}
	return err
}

func (d *doctor) tableWarnings() {
	for _, found := range d.store.Diagnoses() {
		d.Diagnose(found)
	}
}

func (d *doctor) timeZone(ctx context.Context) error {
	found, _, err := d.store.DiagnoseTimeZone(ctx, "")
	if found != nil {
		d.Diagnose(found)
	}
	return err
}

func (d *doctor) logSetup(ctx context.Context) error {
	log, err := store.ChangeLog(ctx, d.Config, nil)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	return log.Check(ctx, d.hasPosition)
}

func (d *doctor) logPosition(ctx context.Context) error {
	if d.store == nil || d.found("kafka.connection", "kafka.acl") || len(d.Config.Kafka) == 0 {
		d.Skip(diagnosis.Say("needs both the parked table and Kafka"), "log.position")
		return nil
	}
	switch s, err := d.box.Position(ctx); {
	case err != nil:
		return err
	case s.State == store.PositionLost:
		d.Add("log.position", *s.Error, s.Recovery())
	case s.State == store.PositionNone:
		d.Skip(diagnosis.Say("no relay has stored a position yet; relay.snapshot is checked at the first start"), "log.position")
	case s.BehindBytes > maxLogBytes:
		d.Add("log.position", fmt.Sprintf("the position is %d MiB behind; %s", s.BehindBytes>>20, d.relays), fixRun)
	case d.noRelay && d.overdue(s.CommittedAt):
		d.Add("log.position", fmt.Sprintf("no relay is running; the position is from %s and %d bytes behind", *s.CommittedAt, s.BehindBytes), fixRun)
	}
	return nil
}

func (d *doctor) overdue(timestamp *string) bool {
	if timestamp == nil {
		return false
	}
	at, err := time.Parse(time.RFC3339Nano, *timestamp)
	return err == nil && time.Since(at) > d.MaxAge
}

func (d *doctor) kafka(ctx context.Context) error {
	if _, _, err := d.Config.Cluster.Settings(); err != nil { // loading the configuration rejects all others
		d.Skip(diagnosis.Say("kafka.bootstrap.servers is not set"), "kafka.*")
		return nil
	}
	d.Config = store.WithLanes(ctx, d.Config)
	site, joins := lineage.NewSite("", lineage.Options{Outbox: d.Config.Outbox.Name}), d.Config.Relay.Claim == event.ClaimLanes
	if d.store != nil {
		if opened, err := store.NewSite(ctx, d.Config, d.store, nil); d.Record("table.open", err) {
			site = opened
		}
	}
	o := store.MemberOptions(d.Config, site)
	if !joins {
		o.Topic.Lanes = 0
	}
	group, err := d.Config.Cluster.Group(conn.Options{CreateTopics: d.Config.TopicCreation()}, o)
	if err != nil {
		return err
	}
	defer group.Close()
	group.Topic().Preflight(ctx, d.Report, d.topics(), group.Guard.Check)
	d.nameFailedEvents()
	if joins && !d.found("kafka.connection", "kafka.acl", "kafka.control-topic") {
		d.Record("kafka.control-topic", d.lanes(ctx))
	}
	if !joins && site.Table != nil && !d.found("kafka.connection") {
		d.Record("kafka.control-topic", d.bindingWithoutLanes(ctx, group.Guard))
	}
	ofAnother := slices.ContainsFunc(d.Notes, func(f preflight.Finding) bool { return !joins && f.ID == "kafka.control-topic" })
	if !ofAnother && !d.found("kafka.connection", "kafka.control-topic") {
		d.skipOnError("kafka.new-partitions", d.facts(ctx, group))
		d.rowNumbers(ctx, site, group.Guard)
	}
	return nil
}

// bindingWithoutLanes returns the error with which a relay that joins no group would refuse a copy.
func (d *doctor) bindingWithoutLanes(ctx context.Context, guard *binding.Guard) error {
	switch decision, err := guard.WithoutLanes().Predict(ctx); {
	case err != nil: // Such a relay starts without the control topic.
		d.Skip(diagnosis.Say("cannot check whether this table is a copy: ").Then(diagnosis.Message(err)), "kafka.control-topic")
	case decision.Relation == lineage.Another:
		d.Note("kafka.control-topic", diagnosis.Say("outbox.name belongs to "+decision.Bound.Table+", which seems to be another table; the relay starts with a warning"))
	default:
		return decision.Refusal
	}
	return nil
}

// topics returns those that the configuration names and those that the sampled events are routed to.
func (d *doctor) topics() []string {
	configured := ops.ConfiguredTopics(&d.Config.Config)
	if len(d.seen) == 0 {
		for _, template := range configured.Templates {
			d.Skip(diagnosis.Say("no events from which to resolve "+template), "kafka.topic")
		}
	}
	kept := slices.DeleteFunc(slices.Clone(d.seen), func(e event.EventRow) bool { return e.Discarded })
	return slices.Compact(slices.Sorted(slices.Values(append(configured.Checked, ops.RoutedTopics(&d.Config.Config, kept)...))))
}
