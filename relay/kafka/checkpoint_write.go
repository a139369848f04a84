package kafka

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

// WriteCheckpoint replaces what ReadCheckpoint returns. It is not fenced, so no relay may be running.
func WriteCheckpoint(ctx context.Context, cfg Config, o Options, outbox string, checkpoint []byte) error {
	g, err := NewGroup(cfg, o, GroupOptions{Name: outbox, Lanes: 1})
	if err != nil {
		return err
	}
	defer func() { _ = g.Close(context.WithoutCancel(ctx)) }()
	client, err := kgo.NewClient(append(g.lend.clientOptions(), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, cfg.requestTimeout)
	defer cancel()
	record := checkpointRecord(g.topic, "", checkpoint)
	if err := client.ProduceSync(ctx, &record).FirstErr(); err != nil {
		return fmt.Errorf("write the log position: %w", err)
	}
	return nil
}
