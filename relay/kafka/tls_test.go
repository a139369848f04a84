package kafka

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
)

// authority signs certificates for tests.
type authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newAuthority(t testing.TB) *authority {
	a := &authority{}
	a.cert, a.key = a.sign(t, &x509.Certificate{Subject: pkix.Name{CommonName: "Test CA"}, IsCA: true, BasicConstraintsValid: true})
	return a
}

func (a *authority) sign(t testing.TB, template *x509.Certificate) (*x509.Certificate, *ecdsa.PrivateKey) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template.SerialNumber = big.NewInt(time.Now().UnixNano())
	template.NotBefore = time.Now().Add(-time.Hour)
	if template.NotAfter.IsZero() {
		template.NotAfter = time.Now().Add(time.Hour)
	}
	parent, signer := a.cert, a.key
	if parent == nil {
		parent, signer = template, key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, &key.PublicKey, signer)
	require.NoError(t, err)
	cert, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	return cert, key
}

func certPEM(cert *x509.Certificate) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw}))
}

func keyPEM(t testing.TB, key *ecdsa.PrivateKey) string {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

// server makes a TLS configuration for 127.0.0.1, or for another name.
func (a *authority) server(t testing.TB, template x509.Certificate) *tls.Config {
	if template.DNSNames == nil {
		template.IPAddresses = []net.IP{net.IPv4(127, 0, 0, 1)}
	}
	cert, key := a.sign(t, &template)
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{cert.Raw}, PrivateKey: key}}}
}

func file(t testing.TB, name, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func TestSink_WritesOverTLSWithAClientCertificate(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t)
	serverTLS := ca.server(t, x509.Certificate{})
	serverTLS.ClientAuth = tls.RequireAndVerifyClientCert
	serverTLS.ClientCAs = x509.NewCertPool()
	serverTLS.ClientCAs.AddCert(ca.cert)
	c := cluster(t, kfake.TLS(serverTLS), kfake.SeedTopics(1, "t"))
	cert, key := ca.sign(t, &x509.Certificate{Subject: pkix.Name{CommonName: "relay"}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	seed := c.ListenAddrs()[0]
	store := file(t, "store.pem", keyPEM(t, key)+certPEM(cert))
	for name, more := range map[string][]string{
		"files":      {"ssl.truststore.location", file(t, "ca.pem", certPEM(ca.cert)), "ssl.keystore.location", store},
		"inline":     {"ssl.truststore.certificates", certPEM(ca.cert), "ssl.keystore.key", keyPEM(t, key), "ssl.keystore.certificate.chain", certPEM(cert), "ssl.truststore.type", "PEM"},
		"librdkafka": {"ssl.ca.location", filepath.Dir(file(t, "ca.pem", certPEM(ca.cert))), "ssl.key.location", store, "ssl.certificate.location", store},
		"one line": {"ssl.ca.pem", strings.ReplaceAll(certPEM(cert)+certPEM(ca.cert), "\n", ""), "ssl.keystore.key", strings.ReplaceAll(keyPEM(t, key), "\n", " "),
			"ssl.keystore.certificate.chain", strings.ReplaceAll(certPEM(cert), "\n", `\n`), "ssl.enabled.protocols", "TLSv1.2,TLSv1.1,TLSv1"},
		"no name": {"ssl.truststore.certificates", certPEM(ca.cert), "ssl.keystore.location", store,
			"ssl.endpoint.identification.algorithm", "", "ssl.enabled.protocols", "TLSv1.2"},
	} {
		cfg := parsed(t, properties(seed, append(more, "security.protocol", "SSL")...))
		require.Equal(t, "User:CN=relay", cfg.Principal(), name)
		s := open(t, cfg, Options{})
		require.NoError(t, s.Ping(t.Context()), name)
		require.Nil(t, send(t, s, record("t", "k", "v"))[0].Failure, name)
	}
}

// A key that is renewed on disk is used for the next connection.
func TestTLS_ReadsFilesAnew(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t)
	path := file(t, "store.pem", "")
	write := func(name string) {
		cert, key := ca.sign(t, &x509.Certificate{Subject: pkix.Name{CommonName: name}})
		require.NoError(t, os.WriteFile(path, []byte(keyPEM(t, key)+certPEM(cert)), 0o600))
	}
	write("old")
	cfg := parsed(t, properties("a:1", "security.protocol", "SSL", "ssl.keystore.location", path))
	require.Equal(t, "User:CN=old", cfg.Principal())
	write("new")
	require.Equal(t, "User:CN=new", cfg.Principal())
	tlsConfig, err := cfg.tls.config("host")
	require.NoError(t, err)
	require.Equal(t, "CN=new", tlsConfig.Certificates[0].Leaf.Subject.String())
}

func TestParse_KeysAndStores(t *testing.T) {
	t.Parallel()
	data := func(name string) string {
		b, err := os.ReadFile(filepath.Join("testdata", name))
		require.NoError(t, err)
		return string(b)
	}
	chain := data("cert.pem")
	for _, name := range []string{"key-clear.pem", "key-aes-256-cbc-hmacWithSHA256.pem", "key-aes-128-cbc-hmacWithSHA1.pem", "key-des3-hmacWithSHA512.pem"} {
		cfg := parsed(t, properties("a:1", "security.protocol", "SSL", "ssl.keystore.key", data(name),
			"ssl.keystore.certificate.chain", chain, "ssl.key.password", "open sesame"))
		require.Equal(t, "User:CN=relay,O=Postrider Tests", cfg.Principal(), name)
	}
	for want, more := range map[string][]string{
		"ssl.keystore.key: cannot decrypt the key with ssl.key.password":                               {"ssl.keystore.key", data("key-aes-256-cbc-hmacWithSHA256.pem"), "ssl.keystore.certificate.chain", chain, "ssl.key.password", "closed"},
		"ssl.keystore.key: the key is encrypted; set ssl.key.password":                                 {"ssl.keystore.key", data("key-aes-256-cbc-hmacWithSHA256.pem"), "ssl.keystore.certificate.chain", chain},
		"ssl.keystore.key: the key's encryption is too old; convert it: openssl":                       {"ssl.keystore.key", data("key-old-pbes1.pem"), "ssl.keystore.certificate.chain", chain, "ssl.key.password", "open sesame"},
		"ssl.keystore.key: the key uses legacy OpenSSL encryption; convert":                            {"ssl.keystore.key", data("key-old-openssl.pem"), "ssl.keystore.certificate.chain", chain, "ssl.key.password", "x"},
		"ssl.keystore.certificate.chain: is required with ssl.keystore.key":                            {"ssl.keystore.key", data("key-clear.pem")},
		"ssl.keystore.key: is required with":                                                           {"ssl.keystore.certificate.chain", chain},
		"ssl.keystore.location: tls: ":                                                                 {"ssl.keystore.location", filepath.Join("testdata", "cert.pem")},
		"ssl.truststore.location: open /nowhere":                                                       {"ssl.truststore.location", "/nowhere"},
		"is a damaged JKS store":                                                                       {"ssl.truststore.location", file(t, "t.jks", "\xfe\xed\xfe\xed\x00\x00")},
		"if the file is intact, convert it: keytool":                                                   {"ssl.truststore.location", file(t, "t.p12", "\x30\x82\x03\xc6")},
		"is not a PEM, JKS or PKCS12 file":                                                             {"ssl.truststore.location", file(t, "t.txt", "hello")},
		"ssl.truststore.certificates: contains no certificate":                                         {"ssl.truststore.certificates", "-----BEGIN NOTHING-----"},
		`ssl.enabled.protocols: "TLSv1" includes neither TLSv1.2 nor TLSv1.3`:                          {"ssl.enabled.protocols", "TLSv1"},
		`ssl.cipher.suites: "TLS_RSA_WITH_RC4_128_SHA" includes only unknown or insecure cipher suite`: {"ssl.cipher.suites", "TLS_RSA_WITH_RC4_128_SHA"},
		`ssl.endpoint.identification.algorithm: "LDAPS" is neither https nor empty`:                    {"ssl.endpoint.identification.algorithm", "LDAPS"},
		`security.protocol: "TLS" is not one of PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL`:              {"security.protocol", "TLS"},
	} {
		_, problems, _ := Parse(properties("a:1", append([]string{"security.protocol", "SSL"}, more...)...))
		require.Contains(t, reasons(problems), want)
		require.NotContains(t, reasons(problems), "open sesame")
	}
}

func TestTLS_CommonNameOnly(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t)
	seed := cluster(t, kfake.TLS(ca.server(t, x509.Certificate{Subject: pkix.Name{CommonName: "127.0.0.1"}, DNSNames: []string{}}))).ListenAddrs()[0]
	props := properties(seed, "security.protocol", "SSL", "ssl.ca.pem", certPEM(ca.cert))
	err := open(t, parsed(t, props), Options{}).Ping(t.Context())
	require.ErrorContains(t, err, "reissue the certificate with a SAN for 127.0.0.1")
	require.ErrorContains(t, err, "ssl.endpoint.identification.algorithm to none")
	props["ssl.endpoint.identification.algorithm"] = "none"
	require.NoError(t, open(t, parsed(t, props), Options{}).Ping(t.Context()))
}

func TestTLS_KeytoolStores(t *testing.T) {
	t.Parallel()
	const dir = "../internal/broker/keystore/testdata/"
	for _, c := range []struct{ trust, trustPassword, store, password, keyPassword, problem string }{
		{"trust.jks", "store-secret", "client.jks", "store-secret", "key-secret", ""},
		{"trust.jks", "", "legacy.p12", "store-secret", "store-secret", ""},
		{"trust.p12", "store-secret", "client.p12", "store-secret", "store-secret", ""},
		{"client.p12", "store-secret", "client.p12", "", "store-secret", ""},
		{"client.jks", "", "client.jks", "", "key-secret", ""},
		{"trust.jks", "wrong", "client.jks", "", "key-secret", "check ssl.truststore.password"},
		{"trust.p12", "", "client.jks", "", "key-secret", "check ssl.truststore.password"},
		{"ca.pem", "", "client.p12", "wrong", "wrong", "check ssl.keystore.password"},
		{"ca.pem", "", "client.jks", "store-secret", "wrong", "check ssl.key.password"},
		{"ca.pem", "", "trust.jks", "store-secret", "key-secret", "contains no private key"},
		{"ca.pem", "", "trust.p12", "store-secret", "key-secret", "contains no private key"},
	} {
		cfg, problems, _ := Parse(properties("127.0.0.1:1", "security.protocol", "SSL", "ssl.keystore.type", "JKS",
			"ssl.truststore.location", dir+c.trust, "ssl.truststore.password", c.trustPassword,
			"ssl.keystore.location", dir+c.store, "ssl.keystore.password", c.password, "ssl.key.password", c.keyPassword))
		if c.problem != "" {
			require.Contains(t, reasons(problems), c.problem, c)
			continue
		}
		require.Empty(t, problems, c)
		loaded, err := cfg.tls.config("")
		require.NoError(t, err)
		leaf := loaded.Certificates[0].Leaf
		require.Equal(t, "relay", leaf.Subject.CommonName)
		require.Len(t, loaded.Certificates[0].Certificate, 2, "the leaf and its CA, once each")
		_, err = leaf.Verify(x509.VerifyOptions{Roots: loaded.RootCAs, CurrentTime: leaf.NotBefore})
		require.NoError(t, err, c)
	}
}

func FuzzDecryptPKCS8(f *testing.F) {
	for _, name := range []string{"key-aes-256-cbc-hmacWithSHA256.pem", "key-des3-hmacWithSHA512.pem", "key-old-pbes1.pem"} {
		data, err := os.ReadFile(filepath.Join("testdata", name))
		require.NoError(f, err)
		block, _ := pem.Decode(data)
		f.Add(block.Bytes)
	}
	f.Fuzz(func(_ *testing.T, der []byte) { _, _ = decryptPKCS8(der, "open sesame") })
}
