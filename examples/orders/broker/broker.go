// Package broker is a Kafka inside this process, which can be stopped and started again.
package broker

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kfake"
)

// Broker is safe for concurrent use.
type Broker struct {
	dir, addr string

	mu      sync.Mutex
	cluster *kfake.Cluster // It is nil during an outage.
}

// Start listens on host:port, or on a free port if that is empty, and keeps its log in dir.
func Start(ctx context.Context, listen, dir string) (*Broker, error) {
	b := &Broker{dir: dir, addr: cmp.Or(listen, "127.0.0.1:0")}
	if err := b.Resume(ctx); err != nil {
		return nil, err
	}
	b.addr = b.cluster.ListenAddrs()[0]
	return b, nil
}

// Addr is the bootstrap server.
func (b *Broker) Addr() string { return b.addr }

// Resume ends an outage, on the same port.
func (b *Broker) Resume(ctx context.Context) (err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.cluster != nil {
		return nil
	}
	listen := func(network, _ string) (net.Listener, error) {
		return new(net.ListenConfig).Listen(ctx, network, b.addr)
	}
	if b.cluster, err = kfake.NewCluster(kfake.NumBrokers(1), kfake.DataDir(b.dir), kfake.ListenFn(listen)); err != nil {
		b.cluster = nil
		return fmt.Errorf("start the in-process Kafka: %w", err)
	}
	return nil
}

// Stop saves the log, and closes every connection.
func (b *Broker) Stop() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.cluster != nil {
		b.cluster.Close()
		b.cluster = nil
	}
}

// Up is false during an outage.
func (b *Broker) Up() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.cluster != nil
}
