package conn

import (
	"context"
	"crypto/tls"
	"errors"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/kafkaauth"
	"github.com/postrider/postrider/relay/internal/task"
)

// Ping reports whether the cluster can be reached and lets this client write: nil, or a Diagnosis that names the
// address, the reason and the remedy. Only Unreachable is worth waiting for. It needs a response from a seed and
// from a broker at its advertised address, and a producer id. It takes request.timeout.ms at most.
func (c *Conn) Ping(ctx context.Context) error {
	return c.repeatIfClosed(ctx, func(ctx, limited context.Context) *diagnosis.Diagnosis {
		if setup := c.reach(ctx, limited); setup != nil {
			return setup
		}
		if err := producerAllowed(limited, c.Client()); err != nil {
			return c.Unreachable(ctx, err)
		}
		return nil
	})
}

// Reach checks that a seed answers, and then a broker at its advertised address. Its error is a Diagnosis.
func (c *Conn) Reach(ctx context.Context) error { return c.repeatIfClosed(ctx, c.reach) }

// A closed connection must recur pingTries times, with pauses that grow by pingPause, before it counts as a wrong setup.
const (
	pingTries = 4
	pingPause = 200 * time.Millisecond
)

// repeatIfClosed runs a check within request.timeout.ms; the diagnosis of a failure may take a little longer. A listener
// that closes the connection suggests a wrong protocol, which would stop the relay for good. Networks and stopping
// brokers close connections too, so the check is repeated first.
func (c *Conn) repeatIfClosed(ctx context.Context, check func(ctx, limited context.Context) *diagnosis.Diagnosis) error {
	limited, cancel := context.WithTimeout(ctx, c.Config.RequestTimeout)
	defer cancel()
	for try := time.Duration(1); ; try++ {
		setup := check(ctx, limited)
		if setup == nil {
			return nil
		}
		if setup.Kind == diagnosis.Unreachable || !isClosed(setup.Err) || try == pingTries || !task.Sleep(limited, try*pingPause) {
			return setup
		}
	}
}

func (c *Conn) reach(ctx, limited context.Context) *diagnosis.Diagnosis {
	client := c.Client()
	if err := client.Ping(limited); err != nil {
		return c.Unreachable(ctx, err)
	}
	return c.reachAdvertised(limited, client)
}

// Unreachable explains why no broker answered. The library may report only that a context ended, while its attempts
// failed for a more useful reason.
func (c *Conn) Unreachable(ctx context.Context, err error) *diagnosis.Diagnosis {
	addr := c.Config.Seeds[len(c.Config.Seeds)-1]
	if at, last := c.connectErrors.last(); last != nil && (IsContext(err) || errors.Is(last, err)) {
		addr, err = at, last
	}
	setup := c.diagnose(addr, err)
	var header tls.RecordHeaderError
	var credentials *kafkaauth.Error
	if errors.As(err, &credentials) || isRefused(err) || isDNS(err) || setup.Kind != diagnosis.Unreachable && !errors.As(err, &header) {
		return setup
	}
	// Something listens there, but does not behave like a broker with this protocol.
	if better := c.sniff(ctx, addr); better != nil {
		better.Err = setup.Err
		return better
	}
	return setup
}

// reachAdvertised tries the brokers at their advertised addresses until one answers. A listener that advertises a name
// which only its own host knows is the most common fault of a first setup.
func (c *Conn) reachAdvertised(ctx context.Context, client *Client) *diagnosis.Diagnosis {
	var last error
	for _, b := range client.DiscoveredBrokers() {
		if _, last = b.Request(ctx, kmsg.NewPtrApiVersionsRequest()); last == nil {
			break
		}
	}
	if last == nil {
		return nil
	}
	addr := "advertised by the cluster"
	if at, err := c.connectErrors.last(); err != nil {
		addr, last = at, err
	}
	setup := c.diagnose(addr, last)
	setup.Reason = "the cluster is reachable at " + strings.Join(c.Config.Seeds, ",") + ", but advertises a broker address that cannot be used from this host: " + setup.Reason
	setup.Fix = diagnosis.Say("set advertised.listeners on the brokers to an address that this host can reach")
	return setup
}

// producerAllowed asks for a producer id, as the first write would.
func producerAllowed(ctx context.Context, client *Client) error {
	resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, client)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil && !kerr.IsRetriable(err) {
		return err
	}
	return nil
}
