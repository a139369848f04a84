package reload

import (
	"bytes"
	"crypto/tls"
	"net/http"
	"slices"
	"sync"
	"time"
)

// Transport is an http.RoundTripper that connects again when its certificates have changed.
type Transport struct {
	read func() (*tls.Config, error)

	mu      sync.Mutex
	tls     *tls.Config
	current *http.Transport
}

// NewTransport calls read now, and before each request.
func NewTransport(read func() (*tls.Config, error)) (*Transport, error) {
	t := &Transport{read: read}
	_, err := t.refresh()
	return t, err
}

func (t *Transport) refresh() (*http.Transport, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	next, err := t.read()
	if err != nil {
		return t.current, err
	}
	if t.current != nil {
		if next.RootCAs.Equal(t.tls.RootCAs) && slices.EqualFunc(next.Certificates, t.tls.Certificates, sameChain) {
			return t.current, nil
		}
		t.current.CloseIdleConnections()
	}
	t.tls, t.current = next, &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: next, IdleConnTimeout: 30 * time.Second}
	return t.current, nil
}

func sameChain(a, b tls.Certificate) bool {
	return slices.EqualFunc(a.Certificate, b.Certificate, bytes.Equal)
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(request *http.Request) (*http.Response, error) {
	current, _ := t.refresh() // After an error, the previous certificates stay in use.
	return current.RoundTrip(request)
}

// CloseIdleConnections is called by http.Client's method of that name.
func (t *Transport) CloseIdleConnections() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.current.CloseIdleConnections()
}
