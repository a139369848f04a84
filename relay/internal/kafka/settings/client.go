package settings

import (
	"cmp"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// DefaultTransactionTimeout is the default of transaction.timeout.ms.
const DefaultTransactionTimeout = 15 * time.Second

// ClientOptions returns the options that the properties decide, apart from the seeds and the dialer.
func (c *Config) ClientOptions() []kgo.Opt {
	opts := []kgo.Opt{
		kgo.ClientID(c.ClientID),
		kgo.ProducerBatchCompression(c.codec(), kgo.NoCompression()),
		// The relay checks sizes itself, so the library's own limit must never be the one that rejects a record.
		kgo.ProducerBatchMaxBytes(AnyBatchSize),
		// A Produce request has half of the time for the replicas' acknowledgements, and half for the network.
		kgo.ProduceRequestTimeout(c.RequestTimeout / 2),
		kgo.RequestTimeoutOverhead(c.RequestTimeout / 2),
		kgo.RetryBackoffFn(c.Backoff),
		kgo.MetadataMaxAge(c.metadataMaxAge),
		kgo.ConnIdleTimeout(cmp.Or(c.IdleTimeout, defaultIdleTimeout)),
	}
	opts = append(opts, limitOptions(c.MaxRequestSize, RequestRoom)...)
	if !c.telemetry {
		opts = append(opts, kgo.DisableClientMetrics())
	}
	if c.UsesSASL() {
		opts = append(opts, kgo.SASL(authenticator{c}))
	}
	return opts
}

// Backoff doubles from retry.backoff.ms to retry.backoff.max.ms, with a jitter of a fifth.
func (c *Config) Backoff(tries int) time.Duration {
	d := c.retryBackoff << min(max(tries-1, 0), 20)
	if d <= 0 || d > c.retryBackoffMax {
		d = c.retryBackoffMax
	}
	return time.Duration(float64(d) * (0.8 + 0.4*rand.Float64()))
}

// MinTransactionTimeout is the timeout that brokers must accept. A producer lowers a longer one until they do.
func (c *Config) MinTransactionTimeout() time.Duration {
	return min(c.TransactionTimeout, DefaultTransactionTimeout)
}
