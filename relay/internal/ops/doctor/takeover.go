package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/placement"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
)

// takeover returns no error, because a check that cannot run must not change the exit code.
func (d *doctor) takeover(ctx context.Context, client *kgo.Client) error {
	keys, clients := !d.Periodic && d.Config.Record.Partition == "", d.Config.Relay.Delivery == config.ExactlyOnce
	if !keys && !clients {
		return nil
	}
	topics, err := d.takeoverTopics(ctx, kadm.NewClient(client))
	if clients {
		d.skipOnError(idClient, err)
		d.skipOnError(idClient, d.consumerClients(ctx, client, topics))
	}
	if keys {
		d.skipOnError(preflight.MovingKeys, err)
		d.skipOnError(preflight.MovingKeys, placement.Check{Report: d.Report, Config: d.Config, Rows: d.seen}.Run(ctx, client, topics))
	}
	return nil
}

func (d *doctor) skipOnError(id string, err error) {
	if err != nil {
		d.Skip(diagnosis.Message(err), id)
	}
}

// takeoverTopics returns the known topics first. With an error, it returns those that it could find.
func (d *doctor) takeoverTopics(ctx context.Context, admin *kadm.Client) (topics []placement.Topic, err error) {
	existing, err := admin.ListTopics(ctx)
	if err != nil {
		return nil, fmt.Errorf("list topics: %w", err)
	}
	add := func(name string, assumed bool) {
		if n := len(existing[name].Partitions); n > 0 {
			topics = append(topics, placement.Topic{Name: name, ID: existing[name].ID, Partitions: int32(n), Assumed: assumed})
			delete(existing, name)
		}
	}
	unopened := d.unopenedRows(ctx)
	d.seen = append(d.seen, unopened...)
	for _, name := range slices.Concat(d.eventTopics(ctx), ops.RoutedTopics(&d.Config.Config, unopened)) {
		add(name, false)
	}
	hasRows := d.hasRecent || len(d.seen) > 0
	if d.OwnTopicsOnly || hasRows && d.Config.Relay.AfterSend == "mark" { // Rows that stay show every topic in use.
		return topics, nil
	}
	router, known, templates := d.Config.Router(), len(topics), false
	for _, route := range append(router.Routes, record.Route{}) {
		pattern, static := ops.TopicPattern(router, route)
		templates = templates || !static
		if static || router.Rename != nil || strings.Trim(pattern.String(), `^$.+\-_`) == "" {
			continue // A template of variables alone fits most of the cluster.
		}
		for _, name := range existing.Names() {
			if pattern.MatchString(name) && !strings.HasSuffix(name, ".postrider") && name != d.Config.Relay.Retry.DeadLetterTopic {
				add(name, true)
			}
		}
	}
	if templates && !hasRows && len(topics) == known {
		err = &diagnosis.Diagnosis{Reason: "no row shows which topics the events go to", Fix: placement.NameTopic}
	}
	return topics, err
}

// unopenedRows reads a table that the relay cannot use yet, as before schema apply or the first start in log-only mode.
// Other checks report its errors.
func (d *doctor) unopenedRows(ctx context.Context) (rows []event.EventRow) {
	if d.store != nil || d.db == nil || d.Periodic {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, ops.TimeLimit(topicSearch))
	defer cancel()
	read := func(table *sqlstore.Admin) (err error) {
		rows, err = table.Newest(ctx, event.Filter{Limit: sampleRows})
		return err
	}
	if cfg := *d.Config; cfg.LogOnly() {
		cfg.Relay.Snapshot = config.SnapshotInitial // Rows show the topics even if no snapshot will publish them.
		_ = store.BeforeSnapshot(ctx, &cfg, read)
	} else if outbox, err := store.Open(ctx, d.Config, store.Read); err == nil {
		_ = read(outbox.Queue().SQL())
		_ = outbox.Close()
	}
	return rows
}
