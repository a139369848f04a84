package deploy

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// cluster is a Kubernetes API server on loopback. It validates and admits objects, but has no controllers or nodes.
type cluster struct {
	url, token, kubeconfig string
	client                 *http.Client
}

func startCluster(t *testing.T) *cluster {
	t.Helper()
	tier.Full(t)
	dir := t.TempDir()
	write := func(name, text string) string {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		return filepath.Join(dir, name)
	}
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	keyFile := write("key.pem", string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})))
	etcd, peer, port := "http://127.0.0.1:"+freePort(t), "http://127.0.0.1:"+freePort(t), freePort(t)
	c := &cluster{url: "https://127.0.0.1:" + port, token: rand.Text(),
		client: &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}} //nolint:gosec // It is the test's own server.
	c.kubeconfig = write("kubeconfig", fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: c, contexts: [{name: c, context: {cluster: c, user: c}}],
  clusters: [{name: c, cluster: {server: %q, insecure-skip-tls-verify: true}}], users: [{name: c, user: {token: %q}}]}`, c.url, c.token))

	startServer(t, "etcd", "--data-dir", filepath.Join(dir, "etcd"), "--listen-client-urls", etcd, "--advertise-client-urls", etcd,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "default="+peer)
	startServer(t, "kube-apiserver", "--etcd-servers", etcd, "--cert-dir", dir, "--secure-port", port,
		"--bind-address", "127.0.0.1", "--advertise-address", "127.0.0.1", "--endpoint-reconciler-type", "none",
		"--token-auth-file", write("tokens", c.token+",admin,admin,system:masters\n"), "--service-cluster-ip-range", "10.0.0.0/24",
		"--service-account-issuer", c.url, "--service-account-key-file", keyFile, "--service-account-signing-key-file", keyFile)
	require.Eventually(t, func() bool {
		status, _ := c.request(t, http.MethodGet, "/readyz", nil)
		return status == http.StatusOK
	}, 3*time.Minute, 200*time.Millisecond)
	return c
}

func freePort(t *testing.T) string {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	return port
}

func startServer(t *testing.T, name string, args ...string) {
	if _, err := exec.LookPath(name); err != nil {
		t.Skip(name + " is not installed")
	}
	var log bytes.Buffer
	cmd := exec.Command(name, args...)
	cmd.Stderr = &log
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_, _ = cmd.Process.Kill(), cmd.Wait()
		if t.Failed() {
			t.Logf("%s: …%s", name, log.Bytes()[max(0, log.Len()-1000):])
		}
	})
}

// request returns status 0 if the server does not answer.
func (c *cluster) request(t *testing.T, method, path string, object any) (status int, body []byte) {
	text, _ := json.Marshal(object)
	req, _ := http.NewRequestWithContext(t.Context(), method, c.url+path, bytes.NewReader(text))
	req.Header = http.Header{"Authorization": {"Bearer " + c.token}, "Content-Type": {"application/json"}}
	res, err := c.client.Do(req)
	if err != nil {
		return 0, []byte(err.Error())
	}
	defer res.Body.Close()
	body, _ = io.ReadAll(res.Body)
	return res.StatusCode, body
}

func (c *cluster) must(t *testing.T, method, path string, object any) []byte {
	t.Helper()
	status, body := c.request(t, method, path, object)
	require.Equal(t, 2, status/100, "%s %s: %s", method, path, body)
	return body
}

// namespace creates one that admits only pods of the restricted Pod Security Standard.
func (c *cluster) namespace(t *testing.T) string {
	name := fmt.Sprint("test-", time.Now().UnixNano())
	c.must(t, http.MethodPost, "/api/v1/namespaces",
		object{"metadata": object{"name": name, "labels": object{"pod-security.kubernetes.io/enforce": "restricted"}}})
	c.must(t, http.MethodPost, "/api/v1/namespaces/"+name+"/serviceaccounts", object{"metadata": object{"name": "default"}})
	return name
}

type object = map[string]any
