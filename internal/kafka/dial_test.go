package kafka

import (
	"context"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The client of a consumer asks a broker that refuses connections ten times a second at most.
func TestDial_RefusalsAreSpaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dials := 0
		c := newQuiet(Config{Group: "points", Topics: []string{"orders"}, Kafka: []kgo.Opt{
			kgo.SeedBrokers("a:1"), kgo.RequestRetries(0), kgo.DisableClientMetrics(),
			kgo.Dialer(func(context.Context, string, string) (net.Conn, error) {
				dials++
				return nil, syscall.ECONNREFUSED
			}),
		}})
		client, err := c.newClient()
		if err != nil {
			t.Fatal(err)
		}
		defer client.CloseAllowingRebalance()
		began := time.Now()
		for range 10 {
			if client.Ping(t.Context()) == nil {
				t.Fatal("nobody is there")
			}
		}
		if took := time.Since(began); took < 10*firstPause {
			t.Fatalf("%d dials within %s", dials, took)
		}
	})
}

// Little is waited for once a cluster is back, and it is not asked at full speed while it is away.
func TestPauseAfter_StaysWithinItsBounds(t *testing.T) {
	t.Parallel()
	for failures := range 100 {
		pause := pauseAfter(failures)
		if pause < firstPause*8/10 || pause > lastPause*12/10 || failures > 5 && pause < lastPause*8/10 {
			t.Fatalf("%s after %d failures", pause, failures)
		}
	}
}

// The pauses are the client's, unless the caller names others.
func TestNewClient_PausesMayBeTheCallers(t *testing.T) {
	t.Parallel()
	hour := func(int) time.Duration { return time.Hour }
	for own, longest := range map[time.Duration]time.Duration{0: lastPause * 12 / 10, time.Hour: time.Hour} {
		c := newQuiet(Config{Group: "points", Topics: []string{"orders"}, Kafka: []kgo.Opt{kgo.SeedBrokers("a:1")}})
		if own > 0 {
			c.Kafka = append(c.Kafka, kgo.RetryBackoffFn(hour), kgo.DialTimeout(own))
		}
		client, err := c.newClient()
		if err != nil {
			t.Fatal(err)
		}
		pause, dial := client.OptValue(kgo.RetryBackoffFn).(func(int) time.Duration), client.OptValue(kgo.DialTimeout).(time.Duration)
		c.abort()
		client.CloseAllowingRebalance()
		if got := pause(50); got > longest || got < longest/2 || dial != max(own, dialTimeout) {
			t.Errorf("pause %s, longest %s; dial timeout %s", got, longest, dial)
		}
	}
}
