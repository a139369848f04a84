package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/broker/control"
	"github.com/postrider/postrider/relay/internal/broker/progress"
)

// ReadCheckpoint returns the last checkpoint committed with after_send: leave, or nil if there is none.
func ReadCheckpoint(ctx context.Context, cfg Config, o Options, outbox string) ([]byte, error) {
	topic, err := openControl(cfg, o, GroupOptions{Name: outbox, Lanes: 1})
	if err != nil {
		return nil, err
	}
	defer topic.Conn.Close()
	if err := topic.Conn.Reach(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := topic.Conn.Step(ctx, topic.Conn.Config.RequestTimeout)
	defer cancel()
	if partitions, err := topic.Lookup(ctx); len(partitions) == 0 {
		return nil, topic.ExplainForbidden(err)
	}
	return topic.Checkpoint(ctx, control.LastStable) // An observer must not end other relays' transactions.
}

// WriteCheckpoint replaces what ReadCheckpoint returns. It is not fenced, so no relay may be running.
func WriteCheckpoint(ctx context.Context, cfg Config, o Options, outbox string, checkpoint []byte) error {
	topic, err := openControl(cfg, o, GroupOptions{Name: outbox, Lanes: 1})
	if err != nil {
		return err
	}
	defer topic.Conn.Close()
	// Topic.Produce would limit the checkpoint to the size of a progress record.
	client, err := kgo.NewClient(topic.Conn.ClientOptions(kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, topic.Conn.Config.RequestTimeout)
	defer cancel()
	if err := client.ProduceSync(ctx, new(progress.CheckpointRecord(topic.Name, "", checkpoint))).FirstErr(); err != nil {
		if errors.Is(err, kerr.UnsupportedForMessageFormat) || errors.Is(err, kerr.UnsupportedCompressionType) {
			err = topic.Conn.Failure(topic.Name, err) // Its hint names the setting.
		}
		return fmt.Errorf("write the log position: %w", err)
	}
	return nil
}
