package cluster_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/tests/clustertest"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// ping expects Ping to fail, and returns its error.
func ping(t *testing.T, opts conn.Options, props map[string]string) *diagnosis.Diagnosis {
	t.Helper()
	if props["request.timeout.ms"] == "" {
		props["request.timeout.ms"] = "5000"
	}
	s := open(t, clustertest.Access(t, props), opts)
	err := s.Conn.Ping(t.Context())
	require.Error(t, err)
	setup := diagnosis.As(err)
	require.NotNil(t, setup, "%v", err)
	require.NotEmpty(t, setup.Fix.String(), "%v", err)
	require.NotContains(t, err.Error(), "\n")
	return setup
}

// server answers each connection with answer and then stays silent until the test ends.
func server(t *testing.T, greets bool, answer string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	done := make(chan struct{})
	t.Cleanup(func() { close(done); _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer func() { _ = conn.Close() }()
				if !greets {
					_, _ = io.ReadAtLeast(conn, make([]byte, 64), 4)
				}
				_, _ = io.WriteString(conn, answer)
				<-done
			}()
		}
	}()
	return l.Addr().String()
}

// refusing returns a cluster that rejects every login with an error, as Kafka does. kfake would close the connection.
func refusing(t *testing.T) string {
	c := kafkatest.Cluster(t, kfake.EnableSASL(), kfake.Superuser("SCRAM-SHA-256", "app", "right"), kfake.Superuser("PLAIN", "plain", "right"))
	c.ControlKey(int16(kmsg.SASLAuthenticate), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		resp.ErrorCode = kerr.SaslAuthenticationFailed.Code
		resp.ErrorMessage = kmsg.StringPtr("Authentication failed: Invalid username or password")
		return resp, nil, true
	})
	return c.ListenAddrs()[0]
}

func TestSink_PingNamesWhatIsWrong(t *testing.T) {
	t.Parallel()
	ca, other := kafkatest.NewAuthority(t), kafkatest.NewAuthority(t)
	trusting := kafkatest.CertPEM(ca.Cert)
	secured := kafkatest.Cluster(t, kfake.TLS(ca.Server(t, x509.Certificate{}))).ListenAddrs()[0]
	open := kafkatest.Cluster(t).ListenAddrs()[0]
	login := refusing(t)
	web := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(web.Close)
	misnamed := kafkatest.Cluster(t, kfake.TLS(ca.Server(t, x509.Certificate{DNSNames: []string{"kafka.example.com"}}))).ListenAddrs()[0]
	expired := kafkatest.Cluster(t, kfake.TLS(ca.Server(t, x509.Certificate{NotAfter: time.Now().Add(-time.Minute)}))).ListenAddrs()[0]
	wantsCert := ca.Server(t, x509.Certificate{})
	wantsCert.ClientAuth = tls.RequireAnyClientCert
	mutual := kafkatest.Cluster(t, kfake.TLS(wantsCert)).ListenAddrs()[0]
	gone, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, gone.Close())

	scram := []string{"security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "SCRAM-SHA-256", "sasl.username", "app", "sasl.password", "wrong"}
	for _, c := range []struct {
		name, seed string
		props      []string
		kind       diagnosis.Kind
		says       []string
	}{
		{"nothing listens", gone.Addr().String(), nil, diagnosis.Unreachable, []string{gone.Addr().String(), "connection refused", "start the broker"}},
		{"no such name", "no-such-host..invalid:9092", nil, diagnosis.Unreachable, []string{"host name no-such-host..invalid cannot be resolved"}},
		{"web server", web.Listener.Addr().String(), nil, diagnosis.Usage, []string{"this is a web server, not Kafka", "bootstrap.servers"}},
		{"web server, TLS wanted", web.Listener.Addr().String(), []string{"security.protocol", "SSL"}, diagnosis.Usage, []string{"this is a web server"}},
		{"PostgreSQL", server(t, false, "E\x00\x00\x00\x8fSFATAL\x00VFATAL\x00C0A000\x00"), nil, diagnosis.Usage, []string{"this is a PostgreSQL server"}},
		{"MySQL", server(t, true, "J\x00\x00\x00\x0a9.7.4\x00\x10\x00\x00\x00abcdefgh"), nil, diagnosis.Usage, []string{"this is a MySQL or MariaDB server"}},
		{"silence", server(t, true, ""), []string{"request.timeout.ms", "1000"}, diagnosis.Unreachable, []string{"timed out waiting for a response"}},
		{"TLS listener, PLAINTEXT client", secured, nil, diagnosis.Usage, []string{"the listener requires TLS", "security.protocol to SSL"}},
		{"plain listener, TLS client", open, []string{"security.protocol", "SSL", "request.timeout.ms", "1500"}, diagnosis.Usage, []string{"TLS", "security.protocol"}},
		{"unknown authority", secured, []string{"security.protocol", "SSL", "ssl.truststore.certificates", kafkatest.CertPEM(other.Cert)}, diagnosis.Usage, []string{"an untrusted CA", "ssl.truststore.location"}},
		{"another host's certificate", misnamed, []string{"security.protocol", "SSL", "ssl.truststore.certificates", trusting}, diagnosis.Usage, []string{"certificate does not match the host name"}},
		{"expired certificate", expired, []string{"security.protocol", "SSL", "ssl.truststore.certificates", trusting}, diagnosis.Usage, []string{"certificate is not valid"}},
		{"client certificate missing", mutual, []string{"security.protocol", "SSL", "ssl.truststore.certificates", trusting}, diagnosis.Usage, []string{"rejected the TLS handshake", "ssl.keystore.location"}},
		{"wrong password", login, scram, diagnosis.Permission, []string{"authentication as app failed", "SASL_AUTHENTICATION_FAILED", "password"}},
		{"wrong password, PLAIN", login, []string{"security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "PLAIN", "sasl.username", "plain", "sasl.password", "wrong"}, diagnosis.Permission, []string{"authentication as plain failed"}},
		{"mechanism not offered", login, append(scram[:0:0], "security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "OAUTHBEARER", "sasl.oauthbearer.token", "wrong"), diagnosis.Usage, []string{"UNSUPPORTED_SASL_MECHANISM", "sasl.mechanism"}},
		{"login missing", login, nil, diagnosis.Usage, []string{"this Kafka listener requires SASL", "security.protocol to SASL_PLAINTEXT"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			setup := ping(t, conn.Options{}, kafkatest.Properties(c.seed, c.props...))
			require.Equal(t, c.kind, setup.Kind, "%v", setup)
			for _, want := range c.says {
				require.Contains(t, setup.Error(), want)
			}
			require.NotContains(t, setup.Error(), "wrong")
		})
	}
}

// This is the most common fault of a first setup, and the hardest to recognize.
func TestSink_PingNamesAnAdvertisedAddressThatCannotBeUsed(t *testing.T) {
	t.Parallel()
	real := kafkatest.Cluster(t).ListenAddrs()[0]
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		if strings.HasPrefix(address, "seed.example") {
			return (&net.Dialer{}).DialContext(ctx, network, real)
		}
		return nil, &net.OpError{Op: "dial", Net: network, Err: &net.DNSError{Err: "no such host", Name: "kafka", IsNotFound: true}}
	}
	setup := ping(t, conn.Options{Dial: dial}, kafkatest.Properties("seed.example:9092"))
	require.Equal(t, diagnosis.Unreachable, setup.Kind)
	require.Contains(t, setup.Error(), "the cluster is reachable at seed.example:9092, but advertises a broker address that cannot be used from this host: host name kafka cannot be resolved; set advertised.listeners")
}

func TestSink_PingWaitsForACluster(t *testing.T) {
	t.Parallel()
	seed := kafkatest.Cluster(t).ListenAddrs()[0]
	s := open(t, clustertest.Access(t, kafkatest.Properties(seed)), conn.Options{})
	require.NoError(t, s.Conn.Ping(t.Context()))
	require.NoError(t, s.Health().Trouble)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.Error(t, s.Conn.Ping(ctx))
}

// cutConn closes during the second request, as a listener that requires SASL does.
type cutConn struct {
	net.Conn
	writes atomic.Int32
}

func (c *cutConn) Write(b []byte) (int, error) {
	if c.writes.Add(1) == 2 {
		_ = c.Close()
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (c *cutConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil && c.writes.Load() >= 2 {
		return n, io.EOF
	}
	return n, err
}

// One closed connection must not stop a relay for good.
func TestSink_PingRetriesAClosedConnection(t *testing.T) {
	t.Parallel()
	addr := kafkatest.Cluster(t).ListenAddrs()[0]
	var dials atomic.Int32
	s := open(t, clustertest.Access(t, map[string]string{"bootstrap.servers": addr}), conn.Options{
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
			if err == nil && dials.Add(1) <= 2 {
				conn = &cutConn{Conn: conn}
			}
			return conn, err
		},
	})
	require.NoError(t, s.Conn.Ping(t.Context()))
	require.Greater(t, dials.Load(), int32(2), "the first connections were cut")
}
