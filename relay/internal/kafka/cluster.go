package kafka

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
)

// Cluster makes clients for tools that read and write topics beside the relay. They connect, log in and
// wait as the configured properties say.
type Cluster struct{ conn *conn.Conn }

// NewCluster connects to nothing yet. Errors are those of a Config that did not come from Parse.
func NewCluster(cfg Config, opts Options) (*Cluster, error) {
	c, err := cfg.connect(opts)
	if err != nil {
		return nil, err
	}
	return &Cluster{c}, nil
}

// Reach reports whether the cluster answers, also at the addresses that its brokers advertise: nil, or a
// *event.SetupError as Ping's. It needs no ACL to write, and takes request.timeout.ms at most.
func (c *Cluster) Reach(ctx context.Context) error { return c.conn.Reach(ctx) }

// Client makes a client. Options in more win over the properties. The caller closes it.
func (c *Cluster) Client(more ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(c.conn.ClientOptions(more...)...)
}

// TransactionTimeout returns transaction.timeout.ms, or 0 if the property is not set.
func (c *Cluster) TransactionTimeout() time.Duration {
	if !c.conn.Config.TransactionTimeoutSet {
		return 0
	}
	return c.conn.Config.TransactionTimeout
}

// Close ends what Reach has opened. Clients are their callers' to close.
func (c *Cluster) Close() { c.conn.Close() }
