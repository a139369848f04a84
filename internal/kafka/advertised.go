package kafka

import (
	"fmt"
	"net"
	"strconv"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
)

// advertised notices a cluster that answers at its seed address, but has never been reached at an address that it advertises.
// After one connection there, a failure is an ordinary outage.
type advertised struct {
	reached atomic.Bool
	failure atomic.Pointer[error]
}

func (a *advertised) onConnect(broker kgo.BrokerMetadata, err error) {
	switch {
	case broker.NodeID < 0: // It is a seed.
	case err == nil:
		a.reached.Store(true)
	default:
		err = fmt.Errorf("the cluster advertises the broker address %s, which cannot be reached: %w\n"+
			"unless that broker is down, set advertised.listeners on the brokers to an address that this host can reach",
			net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port))), err)
		a.failure.Store(&err)
	}
}

// explain returns that fault if there is one, and otherwise err.
func (a *advertised) explain(err error) error {
	if failure := a.failure.Load(); failure != nil && !a.reached.Load() {
		return *failure
	}
	return err
}
