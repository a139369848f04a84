package reload_test

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/text/reload"
)

func write(t *testing.T, path, content string) {
	t.Helper()
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
}

func TestValue_LogsEachFailureOnce(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	v := reload.Value[int]{Name: "numbers", Log: slog.New(slog.NewTextHandler(&out, nil))}
	get := func(n int, err error) (int, error) { return v.Get(func(int) (int, error) { return n, err }) }
	_, err := get(0, io.EOF)
	require.ErrorIs(t, err, io.EOF)
	for outage := 1; outage <= 2; outage++ {
		for _, failure := range []error{nil, io.EOF, io.EOF} {
			n, err := get(map[error]int{nil: outage}[failure], failure)
			require.NoError(t, err)
			require.Equal(t, outage, n)
		}
		require.Equal(t, outage, strings.Count(out.String(), "cannot reload the numbers"))
	}
}

// Kubernetes writes a new directory and points the link ..data at it.
func TestLine_FollowsAMountedSecret(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path, data := filepath.Join(dir, "password"), filepath.Join(dir, "..data")
	require.NoError(t, os.Symlink("..data/password", path))
	for _, step := range [][2]string{{"one\n", "one"}, {"two\r\n", "two"}, {"", "two"}, {" 3 ", " 3 "}} {
		version := t.TempDir()
		write(t, filepath.Join(version, "password"), step[0])
		require.NoError(t, os.Symlink(version, data+"_tmp"))
		require.NoError(t, os.Rename(data+"_tmp", data))
		for range 2 { // The second time, the file is missing.
			got, err := reload.Line(path)
			require.NoError(t, err)
			require.Equal(t, step[1], got)
			require.NoError(t, os.RemoveAll(version))
		}
	}
}

func TestFile_ReadsAPipeOnce(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("needs Linux's /dev/fd")
	}
	r, w, err := os.Pipe()
	require.NoError(t, err)
	defer r.Close()
	_, _ = w.WriteString("secret")
	require.NoError(t, w.Close())
	for range 2 {
		content, err := reload.File(fmt.Sprint("/dev/fd/", r.Fd()))
		require.NoError(t, err)
		require.Equal(t, "secret", string(content))
	}
}

func TestTransport_FollowsCertificates(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	caFile, certFile, keyFile := filepath.Join(dir, "ca"), filepath.Join(dir, "cert"), filepath.Join(dir, "key")
	var serving atomic.Pointer[tls.Config]
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close")
		w.Header().Set("Client", r.TLS.PeerCertificates[0].Subject.CommonName)
	}))
	server.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return serving.Load(), nil }}
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	renewServer := func() *kafkatest.Authority {
		ca := kafkatest.NewAuthority(t)
		config := ca.Server(t, x509.Certificate{})
		config.ClientAuth = tls.RequireAnyClientCert
		serving.Store(config)
		return ca
	}
	renewClient := func(name string) (keyPEM string) {
		cert, key := kafkatest.NewAuthority(t).Sign(t, &x509.Certificate{Subject: pkix.Name{CommonName: name}})
		write(t, certFile, kafkatest.CertPEM(cert))
		return kafkatest.KeyPEM(t, key)
	}
	write(t, caFile, kafkatest.CertPEM(renewServer().Cert))
	write(t, keyFile, renewClient("old"))
	transport, err := reload.NewTransport(func() (c *tls.Config, err error) {
		c = new(tls.Config)
		if c.RootCAs, err = reload.Authorities(caFile); err == nil {
			c.Certificates, err = reload.KeyPair(certFile, keyFile)
		}
		return c, err
	})
	require.NoError(t, err)
	get := func() string {
		resp, err := (&http.Client{Transport: transport}).Get(server.URL)
		if err != nil {
			return err.Error()
		}
		defer resp.Body.Close()
		return resp.Header.Get("Client")
	}
	require.Equal(t, "old", get())
	key := renewClient("new")
	require.Equal(t, "old", get(), "the key does not match yet")
	write(t, keyFile, key)
	require.Equal(t, "new", get())
	ca := renewServer()
	require.Contains(t, get(), "unknown authority")
	write(t, caFile, kafkatest.CertPEM(ca.Cert))
	require.Equal(t, "new", get())
	write(t, caFile, kafkatest.CertPEM(ca.Cert)[:100])
	require.Equal(t, "new", get())
}
