//go:build postrider_slim

package keystore

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
)

var errNoJavaStores = errors.New("is not PEM, and the build tag postrider_slim leaves out JKS and PKCS12; convert it to PEM, or build without the tag")

// Trusted returns the certificates of a DER certificate file.
func Trusted(data []byte, _ string) ([]*x509.Certificate, error) {
	if certs, err := x509.ParseCertificates(data); err == nil {
		return certs, nil
	}
	return nil, errNoJavaStores
}

// Identities fails in this build.
func Identities([]byte, string, string) ([]tls.Certificate, error) { return nil, errNoJavaStores }
