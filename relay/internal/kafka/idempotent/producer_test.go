package idempotent

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func open(t *testing.T, seed string, o conn.Options) *Producer {
	parsed, problems, _ := settings.Parse(kafkatest.Properties(seed))
	require.Empty(t, problems)
	c, err := conn.New(parsed, nil, o)
	require.NoError(t, err)
	return New(c, topics.NewCache(c))
}

// That write reports nothing, and no record counts as dropped.
func TestSink_CloseWhileAWriteLooksTopicsUp(t *testing.T) {
	t.Parallel()
	wire := kafkatest.NewLink()
	wire.Set(kafkatest.LinkHole, "")
	s := open(t, "127.0.0.1:1", conn.Options{Dial: wire.Dial, ResponseTimeout: 300 * time.Millisecond})
	done := make(chan *kafkatest.Write)
	go func() {
		done <- kafkatest.Begin(context.Background(), s, kafkatest.Record("t", "k", "v"), kafkatest.Record("not legal", "k", "v"))
	}()
	require.Eventually(t, func() bool { return len(s.turn) == 1 }, kafkatest.HangLimit, time.Millisecond)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	require.NoError(t, s.Close(ctx), "nothing was handed over, so nothing is dropped")
	require.Zero(t, (<-done).Reported())
}
