package consumertest

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
)

func TestConsumer_NamesAdvertisedListenersOnlyIfTheSeedAnswers(t *testing.T) {
	t.Parallel()
	for name, seedAnswers := range map[string]bool{"the seed answers": true, "nothing answers": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := small(t, 1)
			w.produce(w.event(0, "e", "a", "0"))
			brokers, err := w.admin.ListBrokers(t.Context())
			require.NoError(t, err)
			seed := &net.TCPAddr{IP: net.ParseIP(brokers[0].Host), Port: int(brokers[0].Port)}
			file, err := os.Create(filepath.Join(t.TempDir(), "log"))
			require.NoError(t, err)
			t.Cleanup(func() { _ = file.Close() })
			logged := func() string { text, _ := os.ReadFile(file.Name()); return string(text) }
			var repaired atomic.Bool
			w.start(func(o *consumer.Options) {
				o.Logger = slog.New(slog.NewTextHandler(file, nil))
				o.Kafka = append(o.Kafka, kgo.SeedBrokers("seed:1"), kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
					if !repaired.Load() && (address != "seed:1" || !seedAnswers) {
						return nil, &net.OpError{Op: "dial", Net: network, Err: errors.New("no route to host")}
					}
					return new(net.Dialer).DialContext(ctx, network, strings.Replace(address, "seed:1", seed.String(), 1))
				}))
			})
			w.await("a warning", func() bool { return strings.Contains(logged(), "error=") })
			require.Equal(t, seedAnswers, strings.Contains(logged(), "advertised.listeners"), logged())
			require.NotContains(t, logged(), "crashed")
			repaired.Store(true)
			w.await("the event", func() bool { return len(w.effects("a")) == 1 })
		})
	}
}
