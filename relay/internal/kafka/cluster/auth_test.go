package cluster_test

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/tests/clustertest"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestSink_LogsInWithSCRAMAndPLAIN(t *testing.T) {
	t.Parallel()
	const password = `p#G>P@/%7x:,=`
	c := kafkatest.Cluster(t, kfake.EnableSASL(), kfake.SeedTopics(1, "t"), kfake.Superuser("SCRAM-SHA-256", "a", password),
		kfake.Superuser("SCRAM-SHA-512", "b", password), kfake.Superuser("PLAIN", "c", password))
	for user, mechanism := range map[string]string{"a": "SCRAM-SHA-256", "b": "SCRAM-SHA-512", "c": "PLAIN"} {
		s := open(t, clustertest.Access(t, kafkatest.Properties(c.ListenAddrs()[0], "security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", mechanism,
			"sasl.username", user, "sasl.password", password)), conn.Options{})
		require.NoError(t, s.Conn.Ping(t.Context()), mechanism)
		require.Nil(t, kafkatest.Send(t, s, kafkatest.Record("t", "k", "v"))[0].Failure, mechanism)
	}
}

// A failed login is not the fault of any record.
func TestSink_HealthShowsARefusedLogin(t *testing.T) {
	t.Parallel()
	s := open(t, clustertest.Access(t, kafkatest.Properties(refusing(t), "security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "SCRAM-SHA-256",
		"sasl.username", "app", "sasl.password", "wrong")), conn.Options{ResponseTimeout: 300 * time.Millisecond})
	f := kafkatest.Send(t, s, kafkatest.Record("t", "k", "v"))[0].Failure
	require.NotNil(t, f)
	require.Contains(t, []event.Class{event.ClassRelay, event.ClassUnavailable}, f.Class)
	kafkatest.Until(t, "the login has failed", func() bool { return s.Health().Trouble != nil })
	trouble := diagnosis.As(s.Health().Trouble)
	require.NotNil(t, trouble)
	require.Equal(t, diagnosis.Permission, trouble.Kind)
}

func TestSink_WritesOverTLSWithAClientCertificate(t *testing.T) {
	t.Parallel()
	ca := kafkatest.NewAuthority(t)
	serverTLS := ca.Server(t, x509.Certificate{})
	serverTLS.ClientAuth = tls.RequireAndVerifyClientCert
	serverTLS.ClientCAs = x509.NewCertPool()
	serverTLS.ClientCAs.AddCert(ca.Cert)
	c := kafkatest.Cluster(t, kfake.TLS(serverTLS), kfake.SeedTopics(1, "t"))
	cert, key := ca.Sign(t, &x509.Certificate{Subject: pkix.Name{CommonName: "relay"}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	seed := c.ListenAddrs()[0]
	store := kafkatest.File(t, "store.pem", kafkatest.KeyPEM(t, key)+kafkatest.CertPEM(cert))
	for name, more := range map[string][]string{
		"files":      {"ssl.truststore.location", kafkatest.File(t, "ca.pem", kafkatest.CertPEM(ca.Cert)), "ssl.keystore.location", store},
		"inline":     {"ssl.truststore.certificates", kafkatest.CertPEM(ca.Cert), "ssl.keystore.key", kafkatest.KeyPEM(t, key), "ssl.keystore.certificate.chain", kafkatest.CertPEM(cert), "ssl.truststore.type", "PEM"},
		"librdkafka": {"ssl.ca.location", filepath.Dir(kafkatest.File(t, "ca.pem", kafkatest.CertPEM(ca.Cert))), "ssl.key.location", store, "ssl.certificate.location", store},
		"one line": {"ssl.ca.pem", strings.ReplaceAll(kafkatest.CertPEM(cert)+kafkatest.CertPEM(ca.Cert), "\n", ""), "ssl.keystore.key", strings.ReplaceAll(kafkatest.KeyPEM(t, key), "\n", " "),
			"ssl.keystore.certificate.chain", strings.ReplaceAll(kafkatest.CertPEM(cert), "\n", `\n`), "ssl.enabled.protocols", "TLSv1.2,TLSv1.1,TLSv1"},
		"no name": {"ssl.truststore.certificates", kafkatest.CertPEM(ca.Cert), "ssl.keystore.location", store,
			"ssl.endpoint.identification.algorithm", "", "ssl.enabled.protocols", "TLSv1.2"},
	} {
		cfg := clustertest.Access(t, kafkatest.Properties(seed, append(more, "security.protocol", "SSL")...))
		s := open(t, cfg, conn.Options{})
		require.Equal(t, "User:CN=relay", s.Conn.Config.Principal(), name)
		require.NoError(t, s.Conn.Ping(t.Context()), name)
		require.Nil(t, kafkatest.Send(t, s, kafkatest.Record("t", "k", "v"))[0].Failure, name)
	}
}

func TestSink_ExplainsACertificateWithOnlyACommonName(t *testing.T) {
	t.Parallel()
	ca := kafkatest.NewAuthority(t)
	seed := kafkatest.Cluster(t, kfake.TLS(ca.Server(t, x509.Certificate{Subject: pkix.Name{CommonName: "127.0.0.1"}, DNSNames: []string{}}))).ListenAddrs()[0]
	props := kafkatest.Properties(seed, "security.protocol", "SSL", "ssl.ca.pem", kafkatest.CertPEM(ca.Cert))
	err := open(t, clustertest.Access(t, props), conn.Options{}).Conn.Ping(t.Context())
	require.ErrorContains(t, err, "reissue the certificate with a SAN for 127.0.0.1")
	require.ErrorContains(t, err, "ssl.endpoint.identification.algorithm to none")
	props["ssl.endpoint.identification.algorithm"] = "none"
	require.NoError(t, open(t, clustertest.Access(t, props), conn.Options{}).Conn.Ping(t.Context()))
}

func TestSink_LogsInWithMSKIAM(t *testing.T) {
	kafkatest.IsolateAWS(t, http.NotFound)
	broker := kafkatest.Cluster(t)
	broker.Control(func(request kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		switch r := request.(type) {
		case *kmsg.SASLHandshakeRequest:
			return r.ResponseKind(), nil, r.Mechanism == "AWS_MSK_IAM"
		case *kmsg.SASLAuthenticateRequest:
			response := &kmsg.SASLAuthenticateResponse{Version: r.Version, SASLAuthBytes: []byte(`{"version":"2020_10_22"}`)}
			if !strings.Contains(string(r.SASLAuthBytes), "DEFAULT/") {
				response.ErrorCode, response.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new("Access denied")
			}
			return response, nil, true
		}
		return nil, nil, false
	})
	ping := func(options string) error {
		cfg := clustertest.Access(t, kafkatest.Properties(broker.ListenAddrs()[0], "security.protocol", "SASL_SSL", "sasl.mechanism", "AWS_MSK_IAM",
			"sasl.jaas.config", "software.amazon.msk.auth.iam.IAMLoginModule required "+options+";"))
		parsed, _, _ := cfg.Settings()
		parsed.Protocol = "SASL_PLAINTEXT" // Parse insists on TLS, which this broker lacks.
		c, err := conn.New(parsed, nil, conn.Options{})
		require.NoError(t, err)
		defer c.Close()
		return c.Ping(t.Context())
	}
	require.NoError(t, ping(""))
	err := ping(`awsProfileName="relay"`)
	require.ErrorContains(t, err, "Access denied")
	require.ErrorContains(t, err, "kafka-cluster:Connect")
}
