package kafka

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Cluster makes clients for tools that read and write topics beside the relay. They connect, log in and
// wait as the configured properties say.
type Cluster struct{ base *Sink }

// NewCluster connects to nothing yet. Errors are those of a Config that did not come from Parse.
func NewCluster(cfg Config, opts Options) (*Cluster, error) {
	s, err := NewSink(cfg, opts)
	if err != nil {
		return nil, err
	}
	return &Cluster{base: s}, nil
}

// Reach reports whether the cluster answers, and under the addresses that it gives its brokers: nil, or a
// *relay.SetupError as Ping's. It asks for no right to write and takes request.timeout.ms at most.
func (c *Cluster) Reach(ctx context.Context) error { return c.base.patiently(ctx, c.base.reach) }

// Client makes a client. Options in more win over the properties. The caller closes it.
func (c *Cluster) Client(more ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(c.base.clientOptions(), more...)...)
}

// TransactionTimeout returns transaction.timeout.ms, or 0 if the property is not set.
func (c *Cluster) TransactionTimeout() time.Duration {
	if !c.base.cfg.transactionTimeoutSet {
		return 0
	}
	return c.base.cfg.transactionTimeout
}

// Close ends what Reach has opened. Clients are their callers' to close.
func (c *Cluster) Close() {
	over, cancel := context.WithCancel(context.Background())
	cancel() // nothing was written that could be waited for
	_ = c.base.Close(over)
}
