package store

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
)

// askAdmin limits the time and the retries of admin requests.
func askAdmin(ctx context.Context, cfg *Target, limit time.Duration, use func(context.Context, *kadm.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return cfg.Cluster.WithClient(ctx, func(client *kgo.Client) error { return use(ctx, kadm.NewClient(client)) }, kgo.RequestRetries(1))
}

// RelayedOutboxes returns the outbox names that have a control topic which this client may see.
func RelayedOutboxes(ctx context.Context, cfg *Target) (names []string, err error) {
	err = askAdmin(ctx, cfg, time.Minute, func(ctx context.Context, admin *kadm.Client) error {
		topics, err := admin.ListTopics(ctx)
		for _, topic := range topics.Names() {
			if name, ok := strings.CutSuffix(topic, event.ControlTopic("")); ok {
				names = append(names, name)
			}
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list the control topics: %w", err)
	}
	return names, nil
}

// ReadLaneBindings returns none if the offsets have expired, or this client may not see them.
func ReadLaneBindings(ctx context.Context, cfg *Target) (lanes []progress.Metadata, err error) {
	err = askAdmin(ctx, cfg, time.Minute, func(ctx context.Context, admin *kadm.Client) error {
		offsets, err := admin.FetchOffsets(ctx, event.ControlTopic(cfg.Outbox.Name))
		offsets.Each(func(o kadm.OffsetResponse) {
			if l := progress.ParseMetadata(o.Metadata); l.Format > 0 {
				lanes = append(lanes, l)
			}
		})
		return err
	})
	if _, denied := errors.AsType[*kadm.AuthError](err); err != nil && !denied && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("read the offsets of outbox %s: %w", cfg.Outbox.Name, err)
	}
	return lanes, nil
}
