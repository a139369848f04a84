// Package registry frames keys and values in the Confluent wire format, with schemas from a schema registry.
package registry

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/config"
)

const (
	requestTimeout = 10 * time.Second
	// retryAfter is how long a failure is remembered, so that a batch does not make a request for every event.
	retryAfter = 2 * time.Second
	// maxCached bounds each cache. A full one is emptied.
	maxCached = 10_000

	headerSize = 5
)

// Registry is safe for concurrent use.
type Registry struct {
	client   *sr.Client
	grace    time.Duration
	register bool
	dryRun   bool

	mu      sync.RWMutex // never held during a request
	latest  map[latestKey]*lookup
	derived map[derivedKey]*lookup

	asking   sync.Mutex // held during a request, and guards the rest
	outage   *lookup
	versions map[versionKey]version
}

// lookup is the result of asking for a schema.
type lookup struct {
	at      time.Time
	failure *relay.Failure
	id      int
	encode  func(b, document []byte) ([]byte, error) // of a subject's latest schema
	prefix  []byte                                   // of a derived schema: its branch of a nullable union
}

// New reads the TLS files and contacts nothing. With dryRun, no schema is ever registered.
func New(cfg *config.Config, dryRun bool) (*Registry, error) {
	c := &cfg.SchemaRegistry
	settings, err := tlsConfig(c)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: settings, DisableKeepAlives: true} // requests are rare
	opts := []sr.ClientOpt{sr.URLs(strings.Fields(strings.ReplaceAll(c.URL, ",", " "))...), sr.UserAgent("postrider"),
		sr.HTTPClient(&http.Client{Transport: transport, Timeout: requestTimeout / 2})}
	if c.User != "" {
		opts = append(opts, sr.BasicAuth(c.User, c.Password.Reveal()))
	}
	client, err := sr.NewClient(opts...)
	return &Registry{client: client, grace: cfg.Relay.UnknownTopicGrace, register: c.NewSchemas == "register", dryRun: dryRun,
		latest: map[latestKey]*lookup{}, derived: map[derivedKey]*lookup{}, versions: map[versionKey]version{}}, err
}

func tlsConfig(c *config.SchemaRegistry) (*tls.Config, error) {
	unusable := func(key string, err error) error {
		return &relay.SetupError{Kind: relay.SetupUsage, Thing: "schema_registry." + key, Reason: err.Error(), Fix: "name a readable PEM file"}
	}
	settings := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.CAFile != "" {
		text, err := os.ReadFile(c.CAFile)
		if settings.RootCAs = x509.NewCertPool(); err == nil && !settings.RootCAs.AppendCertsFromPEM(text) {
			err = errors.New("contains no certificate")
		}
		if err != nil {
			return nil, unusable("ca_file", err)
		}
	}
	if c.CertFile != "" {
		load := func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { // for each connection, since certificates are renewed
			pair, err := tls.LoadX509KeyPair(c.CertFile, c.KeyFile)
			return &pair, err
		}
		if _, err := load(nil); err != nil {
			return nil, unusable("cert_file", err)
		}
		settings.GetClientCertificate = load
	}
	return settings, nil
}

// Framed reports whether a value is in the wire format already. No JSON starts with a zero byte.
func Framed(value []byte) bool { return len(value) >= headerSize && value[0] == 0 }

// SchemaID returns the id in a framed value, or 0.
func SchemaID(value []byte) uint32 {
	if !Framed(value) {
		return 0
	}
	return binary.BigEndian.Uint32(value[1:])
}

func frame(id, size int) []byte {
	return binary.BigEndian.AppendUint32(make([]byte, 1, headerSize+size+16), uint32(id))
}

// cached returns a lookup that is younger than maxAge, or makes one. During an outage, an older one stays in use.
func cached[K comparable](r *Registry, cache map[K]*lookup, key K, maxAge time.Duration, ask func(context.Context) *lookup) *lookup {
	get := func() (l *lookup, fresh bool) {
		r.mu.RLock()
		defer r.mu.RUnlock()
		l = cache[key]
		return l, l != nil && time.Since(l.at) < maxAge && (l.failure == nil || time.Since(l.at) < retryAfter)
	}
	if l, fresh := get(); fresh {
		return l
	}
	r.asking.Lock()
	defer r.asking.Unlock()
	old, fresh := get()
	if fresh {
		return old
	}
	l := r.outage
	if l == nil || time.Since(l.at) >= retryAfter {
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		defer cancel()
		l = ask(ctx)
		l.at = time.Now()
	}
	if l.failure != nil && l.failure.Class == relay.ClassUnavailable {
		if l.failure.Code == codeUnavailable { // a denial may concern one subject only
			r.outage = l
		}
		if old != nil && old.failure == nil {
			l = new(*old)
			l.at = time.Now()
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(cache) >= maxCached {
		clear(cache)
	}
	cache[key] = l
	return l
}

const codeUnavailable = "SCHEMA_REGISTRY_UNAVAILABLE"

// notFound tells a missing subject from a URL that leads to no registry.
func notFound(err error) bool {
	e, ok := errors.AsType[*sr.ResponseError](err)
	return ok && e.ErrorCode/100 == http.StatusNotFound
}

// failed classifies the error of a request. Only an answer about the subject or the schema is an event's fault.
func (r *Registry) failed(subject string, err error) *lookup {
	f := &relay.Failure{Class: relay.ClassUnavailable, Code: codeUnavailable, Text: fmt.Sprintf("schema registry: %.300s", err),
		Hint: "publishing resumes when the registry answers; check schema_registry.url"}
	e, answered := errors.AsType[*sr.ResponseError](err)
	if !answered {
		return &lookup{failure: f}
	}
	f.Text = fmt.Sprintf("schema registry: subject %.200q: HTTP %d: %.300q", subject, e.StatusCode, e.Message)
	switch {
	case e.StatusCode == http.StatusUnauthorized || e.StatusCode == http.StatusForbidden:
		f.Code, f.Hint = "SCHEMA_REGISTRY_DENIED", "check schema_registry.user, its password and its access to the subject"
	case notFound(err):
		return r.missing(subject, "is not registered")
	case e.StatusCode == http.StatusConflict || e.StatusCode == http.StatusUnprocessableEntity:
		f.Class, f.Code = relay.ClassPermanent, "SCHEMA_REJECTED"
		f.Hint = "correct the payload or the subject's compatibility setting, then run postrider events retry EVENT_ID"
	}
	return &lookup{failure: f}
}

// missing waits like a missing topic, since a schema may be deployed just after its service.
func (r *Registry) missing(subject, reason string) *lookup {
	return &lookup{failure: &relay.Failure{Class: relay.ClassPermanent, Code: "SCHEMA_NOT_FOUND", Grace: r.grace,
		Text: fmt.Sprintf("subject %.200q %s", subject, reason), Hint: "register the schema, then run postrider events retry --status DEAD"}}
}
