package kafka

import (
	"cmp"
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/health"
)

// A partition that was full is fetched again with the next fetch only, and idle partitions may keep the one that is
// under way for as long as the client lets the broker wait: five seconds by the library's default.
func TestClient_IdlePartitionsDoNotHoldUpABacklog(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		own  []kgo.Opt
		want time.Duration
	}{
		{nil, 500 * time.Millisecond},
		{[]kgo.Opt{kgo.FetchMaxWait(time.Second)}, time.Second},
	} {
		client, err := newQuiet(Config{Group: "g", Topics: []string{"t"}, Kafka: append(c.own, kgo.SeedBrokers("127.0.0.1:1"))}).newClient()
		if err != nil {
			t.Fatal(err)
		}
		if got := client.OptValue(kgo.FetchMaxWait); got != c.want {
			t.Errorf("a broker may wait %v, not %v", got, c.want)
		}
		client.CloseAllowingRebalance()
	}
}

func newQuiet(c Config) *Member {
	c.Health, c.Log = &health.Board{}, cmp.Or(c.Log, slog.New(slog.DiscardHandler))
	return New(c)
}
