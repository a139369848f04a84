package settings

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/text/reload"
)

// tlsSettings is what the ssl.* properties say.
type tlsSettings struct {
	trust      tlsSource
	store      tlsSource // key and chain in one file
	key, chain tlsSource

	trustPassword, storePassword, keyPassword Secret

	verifyHost bool
	capped     bool // nothing newer than TLS 1.2
	least      uint16
	most       uint16
	ciphers    []uint16
}

func (t *tlsSettings) setIdentification(v string) error {
	switch strings.ToLower(v) {
	case "https":
		t.verifyHost = true
	case "", "none":
		t.verifyHost = false
	default:
		return fmt.Errorf("%q is neither https nor empty; to disable the host name check, use none", v)
	}
	return nil
}

func (t *tlsSettings) setVersions(v string) error {
	versions, err := secureOnly(v, map[string]uint16{"TLSv1.2": tls.VersionTLS12, "TLSv1.3": tls.VersionTLS13})
	if len(versions) == 0 {
		return fmt.Errorf("%q includes neither TLSv1.2 nor TLSv1.3; older versions are insecure", v)
	}
	t.least, t.most = slices.Min(versions), slices.Max(versions)
	return err
}

func (t *tlsSettings) setCiphers(v string) (err error) {
	known := map[string]uint16{}
	for _, suite := range tls.CipherSuites() {
		known[suite.Name] = suite.ID
	}
	if t.ciphers, err = secureOnly(v, known); len(t.ciphers) == 0 {
		return fmt.Errorf("%q includes only unknown or insecure cipher suites", v)
	}
	return err
}

// secureOnly looks up a comma-separated list. Names that it skips are returned as an adjustment.
func secureOnly(list string, secure map[string]uint16) (ids []uint16, err error) {
	var skipped []string
	for name := range strings.FieldsSeq(strings.ReplaceAll(list, ",", " ")) {
		if id, ok := secure[name]; ok {
			ids = append(ids, id)
		} else {
			skipped = append(skipped, name)
		}
	}
	if len(skipped) > 0 {
		err = adjustment(fmt.Sprintf("%q skipped as insecure or unsupported", strings.Join(skipped, ",")))
	}
	return ids, err
}

// config reads the files each time, so that the next connection uses a renewed key or CA certificate.
func (t *tlsSettings) config(host string) (*tls.Config, error) {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: host, CipherSuites: t.ciphers}
	if t.least != 0 {
		cfg.MinVersion, cfg.MaxVersion = t.least, t.most
	}
	if t.capped {
		cfg.MaxVersion = tls.VersionTLS12
	}
	roots, err := current("CA certificates", t.roots, []Secret{t.trustPassword}, t.trust)
	if err != nil {
		return nil, err
	}
	cfg.RootCAs = roots
	if cfg.Certificates, err = current("client certificate and key", t.certificates, []Secret{t.storePassword, t.keyPassword}, t.store, t.key, t.chain); err != nil {
		return nil, err
	}
	if !t.verifyHost {
		// The chain is still checked: only the name is left out.
		cfg.InsecureSkipVerify = true // VerifyConnection takes its place
		cfg.VerifyConnection = func(s tls.ConnectionState) error { return reload.Verify(s, roots, "") }
	}
	return cfg, nil
}

// PropertyError is a fault in a file or value that a property names. It can appear after Parse, when a file changes.
type PropertyError struct {
	Property string
	Err      error
}

func (e *PropertyError) Error() string { return e.Property + ": " + e.Err.Error() }
func (e *PropertyError) Unwrap() error { return e.Err }

// Handshake starts TLS on a connection to host, with the current credentials.
func (c *Config) Handshake(ctx context.Context, conn net.Conn, host string) (net.Conn, error) {
	cfg, err := c.credentials().tls.config(host)
	if err != nil {
		return nil, err
	}
	wrapped := tls.Client(conn, cfg)
	if err := wrapped.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("TLS handshake: %w", err)
	}
	return wrapped, nil
}

func (p *parser) finishTLS() {
	if !p.cfg.UsesTLS() {
		p.reportUnused("ssl.", "has no effect: security.protocol is "+p.cfg.Protocol+", without TLS")
		return
	}
	if _, err := p.cfg.tls.config("broker"); err != nil {
		property := "ssl.keystore.location"
		var at *PropertyError
		if errors.As(err, &at) {
			property, err = at.Property, at.Err
		}
		p.problem(property, err.Error(), "")
	}
}

// UsesTLS reports whether security.protocol encrypts connections.
func (c *Config) UsesTLS() bool { return strings.HasSuffix(c.Protocol, "SSL") }

// reportUnused adds a notice for each given property that security.protocol makes pointless.
func (p *parser) reportUnused(prefix, text string) {
	for name := range p.given {
		if prop, known := propertiesByName[name]; known && prop.Kind == Applied && strings.HasPrefix(name, prefix) {
			p.notices = append(p.notices, Notice{Property: name, Text: text})
		}
	}
}
