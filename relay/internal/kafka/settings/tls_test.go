package settings

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestTLS_UsesARenewedKeyForTheNextConnection(t *testing.T) {
	t.Parallel()
	ca := kafkatest.NewAuthority(t)
	path := kafkatest.File(t, "store.pem", "")
	write := func(name string) {
		cert, key := ca.Sign(t, &x509.Certificate{Subject: pkix.Name{CommonName: name}})
		require.NoError(t, os.WriteFile(path, []byte(kafkatest.KeyPEM(t, key)+kafkatest.CertPEM(cert)), 0o600))
	}
	write("old")
	cfg := parsed(t, kafkatest.Properties("a:1", "security.protocol", "SSL", "ssl.keystore.location", path))
	require.Equal(t, "User:CN=old", cfg.Principal())
	write("new")
	require.Equal(t, "User:CN=new", cfg.Principal())
	for range 2 { // The second time, the store is missing.
		tlsConfig, err := cfg.tls.config("host")
		require.NoError(t, err)
		require.Equal(t, "CN=new", tlsConfig.Certificates[0].Leaf.Subject.String())
		require.NoError(t, os.RemoveAll(path))
	}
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
		cfg := parsed(t, kafkatest.Properties("a:1", "security.protocol", "SSL", "ssl.keystore.key", data(name),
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
		"is a damaged JKS store":                                                                       {"ssl.truststore.location", kafkatest.File(t, "t.jks", "\xfe\xed\xfe\xed\x00\x00")},
		"if the file is intact, convert it: keytool":                                                   {"ssl.truststore.location", kafkatest.File(t, "t.p12", "\x30\x82\x03\xc6")},
		"is not a PEM, JKS or PKCS12 file":                                                             {"ssl.truststore.location", kafkatest.File(t, "t.txt", "hello")},
		"ssl.truststore.certificates: contains no certificate":                                         {"ssl.truststore.certificates", "-----BEGIN NOTHING-----"},
		`ssl.enabled.protocols: "TLSv1" includes neither TLSv1.2 nor TLSv1.3`:                          {"ssl.enabled.protocols", "TLSv1"},
		`ssl.cipher.suites: "TLS_RSA_WITH_RC4_128_SHA" includes only unknown or insecure cipher suite`: {"ssl.cipher.suites", "TLS_RSA_WITH_RC4_128_SHA"},
		`ssl.endpoint.identification.algorithm: "LDAPS" is neither https nor empty`:                    {"ssl.endpoint.identification.algorithm", "LDAPS"},
		`security.protocol: "TLS" is not one of PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL`:              {"security.protocol", "TLS"},
	} {
		_, problems, _ := Parse(kafkatest.Properties("a:1", append([]string{"security.protocol", "SSL"}, more...)...))
		require.Contains(t, reasons(problems), want)
		require.NotContains(t, reasons(problems), "open sesame")
	}
}

func TestTLS_KeytoolStores(t *testing.T) {
	t.Parallel()
	const dir = "../keystore/testdata/"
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
		cfg, problems, _ := Parse(kafkatest.Properties("127.0.0.1:1", "security.protocol", "SSL", "ssl.keystore.type", "JKS",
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
