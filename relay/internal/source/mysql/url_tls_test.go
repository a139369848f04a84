package mysql

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParseURL_VerifyCAChecksTheIssuerOnly(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	require.NoError(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	handshake := func(mode string, trusted bool) error {
		c, err := parseURL("mysql://u@other.invalid/d?ssl-ca=" + ca + "&ssl-mode=" + mode)
		require.NoError(t, err)
		if !trusted {
			c.TLS.RootCAs = x509.NewCertPool()
		}
		conn, err := (&tls.Dialer{Config: c.TLS}).DialContext(t.Context(), "tcp", server.Listener.Addr().String())
		if err == nil {
			_ = conn.Close()
		}
		return err
	}
	require.NoError(t, handshake("VERIFY_CA", true))
	require.ErrorAs(t, handshake("VERIFY_CA", false), new(x509.UnknownAuthorityError))
	require.ErrorAs(t, handshake("VERIFY_IDENTITY", true), new(x509.HostnameError))
}
