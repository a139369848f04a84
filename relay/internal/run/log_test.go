package run

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/tests/relaytest"
)

// TestRun_NoLineAfterItsEnd: what the end of the context has written stands before the last line, and Run waits for it.
func TestRun_NoLineAfterItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log relaytest.SlowLog
		cfg := config.Default()
		cfg.HTTP.Listen = config.Off
		cfg.Database.URL = config.NewSecret("postgres://127.0.0.1:1/orders")
		cfg.Kafka = config.Properties{"bootstrap.servers": config.NewSecret("127.0.0.1:1")}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.NoError(t, Run(ctx, Options{Config: &cfg, Logger: slog.New(&log)}))
		lines := log.Lines()
		time.Sleep(time.Hour)
		require.Equal(t, lines, log.Lines())
		require.Equal(t, []string{"shutting down; draining in-flight events", "postrider stopped"}, lines[len(lines)-2:])
	})
}

// TestAwait_NoLineAfterTheAnswer: the word about a server that is slow to answer is written before the one that it answers.
func TestAwait_NoLineAfterTheAnswer(t *testing.T) {
	for _, c := range []struct {
		took time.Duration
		err  error
		want []string
	}{
		{slowAnswer - 1, nil, nil},
		{slowAnswer + 1, nil, []string{"waiting for the database", "connected to the database"}},
		{slowAnswer + 1, errors.New("no such table"), []string{"waiting for the database"}},
		{1, &diagnosis.Diagnosis{Kind: diagnosis.Unreachable, Reason: "is down"}, []string{"waiting for the database", "connected to the database"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log relaytest.SlowLog
			cfg := config.Default()
			a := &app{cfg: store.NewTarget(&cfg), log: slog.New(&log), condition: condition.NewTracker(), o: Options{Notify: func(string) {}}}
			first := c.err
			err := a.await(t.Context(), condition.Database, func(context.Context) error {
				time.Sleep(c.took)
				err := first
				if diagnosis.As(err) != nil {
					first = nil
				}
				return err
			})
			require.Equal(t, first, err)
			require.Equal(t, c.want, log.Lines())
			time.Sleep(time.Hour)
			require.Equal(t, c.want, log.Lines())
		})
	}
}
