package store

import (
	"context"
	"slices"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/kafka/binding"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/source/drivers"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// Refusals returns what the outbox table's catalog shows to be wrong with the configuration. outbox may be nil.
func Refusals(ctx context.Context, cfg *Target, outbox Outbox) (found diagnosis.List, err error) {
	if m, ok := outbox.(*marked); ok {
		found, err = m.Refusals(ctx)
	} else if !cfg.LogOnly() || !cfg.Table().Own {
		found, err = table.Refusals(ctx, drivers.Connect, Options(cfg, Read))
	}
	if setup := diagnosis.As(err); setup != nil && setup.Kind != diagnosis.Unreachable {
		return nil, nil // Opening the table or its log reports that.
	}
	return slices.DeleteFunc(found, func(r *diagnosis.Diagnosis) bool {
		switch r.ID {
		case preflight.NumericIDs: // Debezium's consumers know events by their bare ids.
			return cfg.ChoosesIDPrefix() || cfg.Record.Profile == record.ProfileDebezium
		case preflight.UnrecordedOrder:
			return r.Severity == diagnosis.RefusesFirstStart && mapping.Presets[cfg.Outbox.Preset].HasOrder
		}
		return false
	}), err
}

// FirstStart reports whether Kafka shows that the outbox's name has no binding. It is false if this user may not look.
func FirstStart(ctx context.Context, cfg *Target) (first bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	err = cfg.Cluster.WithControlTopic(cfg.Outbox.Name, nil, func(t *control.Topic) (err error) {
		first, err = binding.Unbound(ctx, t, cfg.Relay.Claim == event.ClaimLanes)
		return err
	})
	return first, err
}
