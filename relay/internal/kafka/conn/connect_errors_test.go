package conn

import (
	"context"
	"io"
	"net"
	"os"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// Clients dial independently, so a failure can be reported after its outage, when nothing needs to dial again.
func TestConnectError_ClearsWhenAnOpenConnectionAnswers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		failure error
		stays   bool
	}{
		"connection refused": {&net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}, false},
		"login refused":      {kerr.SaslAuthenticationFailed, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			seed := kafkatest.Cluster(t).ListenAddrs()[0]
			s := open(t, kafkatest.Properties(seed), Options{})
			request := func() {
				_, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), s.Client().SeedBrokers()[0])
				require.NoError(t, err)
			}
			request()

			host, port, err := net.SplitHostPort(seed)
			require.NoError(t, err)
			number, err := strconv.ParseInt(port, 10, 32)
			require.NoError(t, err)
			s.connectErrors.OnBrokerConnect(kgo.BrokerMetadata{Host: host, Port: int32(number)}, 0, nil, c.failure)

			require.Error(t, s.ConnectError())
			request()
			require.Equal(t, c.stays, s.ConnectError() != nil)
		})
	}
}

func TestConnectError_ExpiresForABrokerThatLeft(t *testing.T) {
	t.Parallel()
	tr := &connectErrors{}
	meta := kgo.BrokerMetadata{Host: "gone", Port: 9092}
	tr.OnBrokerConnect(meta, 0, nil, context.Canceled)
	_, err := tr.last()
	require.NoError(t, err, "the client canceled it")
	tr.OnBrokerConnect(meta, 0, nil, io.EOF)
	addr, err := tr.last()
	require.Equal(t, "gone:9092", addr)
	require.ErrorIs(t, err, io.EOF)
	tr.failed["gone:9092"] = attempt{io.EOF, time.Now().Add(-connectErrorTTL)}
	_, err = tr.last()
	require.NoError(t, err)
}
