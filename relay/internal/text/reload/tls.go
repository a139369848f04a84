package reload

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
)

// ErrNoCertificate reports a readable file without a PEM certificate.
var ErrNoCertificate = errors.New("contains no certificate")

// Authorities returns the CA certificates in a PEM file. The caller must not change the pool.
func Authorities(path string) (*x509.CertPool, error) {
	type bundle struct {
		pem  []byte
		pool *x509.CertPool
	}
	b, err := Shared[bundle]("CA certificates", path).Get(func(last bundle) (bundle, error) {
		pem, err := File(path)
		if err != nil || last.pool != nil && bytes.Equal(pem, last.pem) { // Parsing a system's bundle takes milliseconds.
			return last, err
		}
		pool := x509.NewCertPool()
		if !pool.AppendCertsFromPEM(pem) {
			return last, fmt.Errorf("%s %w", path, ErrNoCertificate)
		}
		return bundle{pem, pool}, nil
	})
	return b.pool, err
}

// KeyPair returns the last certificate and key in two PEM files that matched. The files are rarely replaced at once.
func KeyPair(certFile, keyFile string) ([]tls.Certificate, error) {
	return Shared[[]tls.Certificate]("client certificate and key", certFile, keyFile).Get(func([]tls.Certificate) ([]tls.Certificate, error) {
		cert, err := File(certFile)
		if err != nil {
			return nil, err
		}
		key, err := File(keyFile)
		if err != nil {
			return nil, err
		}
		pair, err := tls.X509KeyPair(cert, key)
		return []tls.Certificate{pair}, err
	})
}

// Verify checks a server's certificate as crypto/tls does, for a VerifyConnection hook. An empty host skips the check
// of the name, and nil roots are the system's.
func Verify(s tls.ConnectionState, roots *x509.CertPool, host string) error {
	chain := s.PeerCertificates
	if len(chain) == 0 {
		return errors.New("the server presented no certificate")
	}
	o := x509.VerifyOptions{Roots: roots, DNSName: host, Intermediates: x509.NewCertPool()}
	for _, cert := range chain[1:] {
		o.Intermediates.AddCert(cert)
	}
	if _, err := chain[0].Verify(o); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}
