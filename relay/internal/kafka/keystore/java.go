//go:build !postrider_slim

package keystore

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	jks "github.com/pavlo-v-chernykh/keystore-go/v4"
	"golang.org/x/text/encoding/charmap"
	"software.sslmate.com/src/go-pkcs12"
)

var errNoKey = errors.New("contains no private key with a certificate; check that it is not the truststore")

func isJKS(data []byte) bool { return bytes.HasPrefix(data, []byte{0xfe, 0xed, 0xfe, 0xed}) }

// Trusted returns the certificates of a truststore, or of a DER certificate file.
func Trusted(data []byte, password string) ([]*x509.Certificate, error) {
	if isJKS(data) {
		return trustedJKS(data, password)
	}
	if certs, err := x509.ParseCertificates(data); err == nil {
		return certs, nil
	}
	certs, err := pkcs12.DecodeTrustStore(data, password)
	if err == nil {
		return certs, nil
	}
	// One file often serves as both keystore and truststore.
	if _, first, rest, err := pkcs12.DecodeChain(data, password); err == nil {
		return append(rest, first), nil
	}
	return nil, pkcs12Error(data, err)
}

// Identities returns each private key of a keystore with its certificate chain. Either password defaults to the other.
func Identities(data []byte, password, keyPassword string) ([]tls.Certificate, error) {
	if isJKS(data) {
		return identitiesJKS(data, password, cmp.Or(keyPassword, password))
	}
	password = cmp.Or(password, keyPassword)
	key, first, rest, err := pkcs12.DecodeChain(data, password)
	if err != nil {
		if _, err := pkcs12.DecodeTrustStore(data, password); err == nil {
			return nil, errNoKey
		}
		return nil, pkcs12Error(data, err)
	}
	id, err := identity(key, append([]*x509.Certificate{first}, rest...))
	if err != nil {
		return nil, err
	}
	return []tls.Certificate{id}, nil
}

func pkcs12Error(data []byte, err error) error {
	switch {
	case errors.Is(err, pkcs12.ErrIncorrectPassword):
		return ErrPassword
	case !bytes.HasPrefix(data, []byte{0x30}): // an ASN.1 sequence
		return errors.New("is not a PEM, JKS or PKCS12 file; decode it if it is base64, or convert it with keytool -importkeystore")
	}
	return fmt.Errorf("%w; if the file is intact, convert it: keytool -importkeystore -srckeystore STORE -destkeystore NEW.jks -deststoretype JKS", err)
}

// latin1 encodes a password for the JKS library, which takes each byte as a character.
func latin1(password string) []byte {
	if encoded, err := charmap.ISO8859_1.NewEncoder().String(password); err == nil {
		password = encoded
	}
	return []byte(password)
}

func loadJKS(data []byte, password string) (jks.KeyStore, error) {
	store := jks.New(jks.WithOrderedAliases(), jks.WithCaseExactAliases())
	switch err := store.Load(bytes.NewReader(data), latin1(password)); {
	case err == nil:
	case !strings.Contains(err.Error(), "invalid digest"):
		return store, fmt.Errorf("is a damaged JKS store: %w", err)
	case password != "": // without one, Java skips the integrity check too
		return store, ErrPassword
	}
	return store, nil
}

func trustedJKS(data []byte, password string) ([]*x509.Certificate, error) {
	store, err := loadJKS(data, password)
	if err != nil {
		return nil, err
	}
	var entries []jks.Certificate
	for _, alias := range store.Aliases() {
		if entry, err := store.GetTrustedCertificateEntry(alias); err == nil {
			entries = append(entries, entry.Certificate)
		} else if chain, _ := store.GetPrivateKeyEntryCertificateChain(alias); len(chain) > 0 {
			entries = append(entries, chain[0])
		}
	}
	return parseAll(entries), nil
}

func identitiesJKS(data []byte, password, keyPassword string) ([]tls.Certificate, error) {
	store, err := loadJKS(data, password)
	if err != nil {
		return nil, err
	}
	var ids []tls.Certificate
	for _, alias := range store.Aliases() {
		if !store.IsPrivateKeyEntry(alias) {
			continue
		}
		entry, err := store.GetPrivateKeyEntry(alias, latin1(keyPassword))
		if err != nil {
			return nil, ErrKeyPassword
		}
		key, err := x509.ParsePKCS8PrivateKey(entry.PrivateKey)
		if err != nil {
			return nil, fmt.Errorf("key %q: %w; use an RSA, EC or Ed25519 key", alias, err)
		}
		id, err := identity(key, parseAll(entry.CertificateChain))
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	if len(ids) == 0 {
		return nil, errNoKey
	}
	return ids, nil
}

// parseAll skips certificates that Go rejects, so that one old root does not make a copy of cacerts unusable.
func parseAll(entries []jks.Certificate) (certs []*x509.Certificate) {
	for _, entry := range entries {
		if cert, err := x509.ParseCertificate(entry.Content); err == nil {
			certs = append(certs, cert)
		}
	}
	return certs
}

// identity builds the key's chain from certificates in any order. Brokers reject a chain with unrelated ones.
func identity(key any, certs []*x509.Certificate) (tls.Certificate, error) {
	signer, canSign := key.(crypto.Signer)
	i := slices.IndexFunc(certs, func(c *x509.Certificate) bool {
		public, ok := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
		return ok && canSign && public.Equal(signer.Public())
	})
	if i < 0 {
		return tls.Certificate{}, errNoKey
	}
	id := tls.Certificate{PrivateKey: key, Leaf: certs[i]}
	for i >= 0 {
		cert := certs[i]
		id.Certificate = append(id.Certificate, cert.Raw)
		certs = slices.DeleteFunc(certs, cert.Equal)
		i = slices.IndexFunc(certs, func(c *x509.Certificate) bool {
			return bytes.Equal(c.RawSubject, cert.RawIssuer) && c.CheckSignature(cert.SignatureAlgorithm, cert.RawTBSCertificate, cert.Signature) == nil
		})
	}
	return id, nil
}
