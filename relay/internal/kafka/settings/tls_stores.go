package settings

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/postrider/postrider/relay/internal/kafka/keystore"
	"github.com/postrider/postrider/relay/internal/text/reload"
)

// tlsSource is a file or inline PEM, with the property that set it.
type tlsSource struct {
	property, path string
	inline         Secret
}

func trustSource(c *Config) *tlsSource { return &c.tls.trust }
func storeSource(c *Config) *tlsSource { return &c.tls.store }
func chainSource(c *Config) *tlsSource { return &c.tls.chain }
func keySource(c *Config) *tlsSource   { return &c.tls.key }

func tlsFile(name, doc string, field func(*Config) *tlsSource) Property {
	return applied(name, "", doc, text(func(c *Config, v string) { *field(c) = tlsSource{property: name, path: v} }))
}

func tlsInline(name, doc string, field func(*Config) *tlsSource) Property {
	return applied(name, "", doc, keep(func(c *Config, v Secret) { *field(c) = tlsSource{property: name, inline: v} }))
}

func (s tlsSource) set() bool { return s.property != "" }

func (s tlsSource) read() (data []byte, err error) {
	if s.path == "" {
		data = []byte(s.inline.Reveal())
	} else if data, err = readFileOrDirectory(s.path); err != nil {
		return nil, &PropertyError{s.property, err}
	}
	if keystore.IsPEM(data) {
		data = keystore.RestorePEM(data)
	}
	return data, nil
}

// current calls read, or returns its last valid result while a store is being replaced.
func current[T any](name string, read func() (T, error), passwords []Secret, sources ...tlsSource) (T, error) {
	var key []string
	for _, s := range sources {
		key = append(key, s.property, s.path, s.inline.Reveal())
	}
	for _, password := range passwords {
		key = append(key, password.Reveal())
	}
	return reload.Shared[T](name, key...).Get(func(T) (T, error) { return read() })
}

// readFileOrDirectory concatenates the PEM files of a directory such as /etc/ssl/certs.
func readFileOrDirectory(path string) (all []byte, err error) {
	entries, err := os.ReadDir(path)
	if err != nil {
		return reload.File(path)
	}
	for _, entry := range entries {
		if data, err := reload.File(filepath.Join(path, entry.Name())); err == nil && keystore.IsPEM(data) {
			all = append(all, data...)
		}
	}
	return all, nil
}

func (s tlsSource) storeError(err error, passwordProperty string) error {
	switch {
	case errors.Is(err, keystore.ErrPassword):
		err = fmt.Errorf("%w; check %s", err, passwordProperty)
	case errors.Is(err, keystore.ErrKeyPassword):
		err = fmt.Errorf("%w; check ssl.key.password", err)
	}
	return &PropertyError{s.property, err}
}

// roots returns nil for the system's CAs, which librdkafka calls "probe".
func (t *tlsSettings) roots() (*x509.CertPool, error) {
	if !t.trust.set() || t.trust == (tlsSource{property: "ssl.ca.location", path: "probe"}) {
		return nil, nil
	}
	data, err := t.trust.read()
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if keystore.IsPEM(data) {
		pool.AppendCertsFromPEM(data)
	} else {
		certs, err := keystore.Trusted(data, t.trustPassword.Reveal())
		if err != nil {
			return nil, t.trust.storeError(err, "ssl.truststore.password")
		}
		for _, cert := range certs {
			pool.AddCert(cert)
		}
	}
	if pool.Equal(x509.NewCertPool()) {
		return nil, &PropertyError{t.trust.property, errors.New("contains no certificate")}
	}
	return pool, nil
}

// certificates returns the client's identities, if it has any.
func (t *tlsSettings) certificates() ([]tls.Certificate, error) {
	source := t.key
	switch {
	case t.store.set():
		source = t.store
	case !t.key.set() && !t.chain.set():
		return nil, nil
	case !t.key.set():
		return nil, t.chain.requires("ssl.key.location", "ssl.keystore.key")
	case !t.chain.set():
		return nil, t.key.requires("ssl.certificate.location", "ssl.keystore.certificate.chain")
	}
	key, err := source.read()
	if err != nil {
		return nil, err
	}
	chain := key
	if !t.store.set() {
		if chain, err = t.chain.read(); err != nil {
			return nil, err
		}
	} else if !keystore.IsPEM(key) {
		certs, err := keystore.Identities(key, t.storePassword.Reveal(), t.keyPassword.Reveal())
		if err != nil {
			return nil, source.storeError(err, "ssl.keystore.password")
		}
		return certs, nil
	}
	if key, err = t.decrypted(key); err != nil {
		return nil, &PropertyError{source.property, err}
	}
	cert, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return nil, &PropertyError{source.property, err}
	}
	return []tls.Certificate{cert}, nil
}

// requires names the missing half of a key pair, in the same form as s.
func (s tlsSource) requires(file, inline string) error {
	err := errors.New("is required with " + s.property)
	if s.path != "" {
		return &PropertyError{file, err}
	}
	return &PropertyError{inline, err}
}

// decrypted returns data's private key in clear, as PEM.
func (t *tlsSettings) decrypted(data []byte) ([]byte, error) {
	for rest := data; ; {
		var block *pem.Block
		block, rest = pem.Decode(rest)
		switch {
		case block == nil:
			return data, nil // not encrypted; X509KeyPair says what is wrong with it, if anything is
		case block.Headers["DEK-Info"] != "":
			return nil, errors.New("the key uses legacy OpenSSL encryption; convert it: openssl pkcs8 -topk8 -in KEY.pem -out NEW.pem")
		case block.Type == "ENCRYPTED PRIVATE KEY":
			if t.keyPassword.Empty() {
				return nil, errors.New("the key is encrypted; set ssl.key.password")
			}
			der, err := decryptPKCS8(block.Bytes, t.keyPassword.Reveal())
			if err != nil {
				return nil, err
			}
			return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
		}
	}
}
