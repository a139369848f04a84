package kafka

import "context"

// ReadCheckpoint returns the last checkpoint committed with after_send: leave, or nil if there is none.
func ReadCheckpoint(ctx context.Context, cfg Config, o Options, outbox string) ([]byte, error) {
	topic, err := openControl(cfg, o, outbox)
	if err != nil {
		return nil, err
	}
	defer topic.Conn.Close()
	return topic.ReadCheckpoint(ctx)
}

// WriteCheckpoint replaces what ReadCheckpoint returns. It is not fenced, so no relay may be running.
func WriteCheckpoint(ctx context.Context, cfg Config, o Options, outbox string, checkpoint []byte) error {
	topic, err := openControl(cfg, o, outbox)
	if err != nil {
		return err
	}
	defer topic.Conn.Close()
	return topic.WriteCheckpoint(ctx, checkpoint)
}
