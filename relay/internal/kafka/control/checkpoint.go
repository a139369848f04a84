package control

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/kafka/progress"
)

// ReadCheckpoint returns the last checkpoint committed with after_send: leave, or nil if there is none.
func (t *Topic) ReadCheckpoint(ctx context.Context) ([]byte, error) {
	if err := t.Conn.Reach(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := t.Conn.Step(ctx, t.Conn.Config.RequestTimeout)
	defer cancel()
	if partitions, err := t.Lookup(ctx); len(partitions) == 0 {
		return nil, t.ExplainForbidden(err)
	}
	return t.Checkpoint(ctx, LastStable) // An observer must not end other relays' transactions.
}

// WriteCheckpoint replaces what ReadCheckpoint returns. It is not fenced, so no relay may be running.
func (t *Topic) WriteCheckpoint(ctx context.Context, checkpoint []byte) error {
	// Produce would limit the checkpoint to the size of a progress record.
	client, err := kgo.NewClient(t.Conn.ClientOptions(kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, t.Conn.Config.RequestTimeout)
	defer cancel()
	if err := client.ProduceSync(ctx, new(progress.CheckpointRecord(t.Name, "", checkpoint))).FirstErr(); err != nil {
		if errors.Is(err, kerr.UnsupportedForMessageFormat) || errors.Is(err, kerr.UnsupportedCompressionType) {
			err = t.Conn.Failure(t.Name, err) // Its hint names the setting.
		}
		return fmt.Errorf("write the log position: %w", err)
	}
	return nil
}
