// Package delay delivers a Kafka request long after its client has given up on it, as a load balancer or a paused
// broker can.
package delay

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Proxy sits between a franz-go client and its brokers. The zero value forwards everything.
type Proxy struct {
	// Before, if set, is called before each request is forwarded or held. It may modify the request.
	Before func(key kmsg.Key, request []byte)

	mu      sync.Mutex
	keys    []kmsg.Key
	held    []byte
	address string
}

// Dial is the client's dialer.
func (p *Proxy) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &conn{c, p, address}, nil
}

// Hold holds back the next request with one of the keys and breaks its connection.
func (p *Proxy) Hold(keys ...kmsg.Key) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.keys, p.held = keys, nil
}

// Holding reports whether a request awaits Deliver.
func (p *Proxy) Holding() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.held != nil
}

// Deliver sends the held request, if any, and waits for the broker's response.
func (p *Proxy) Deliver(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.held == nil {
		return nil
	}
	c, err := (&net.Dialer{}).DialContext(ctx, "tcp", p.address)
	if err != nil {
		return err
	}
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	_, err = c.Write(p.held)
	p.held = nil
	_, unanswered := io.ReadFull(c, make([]byte, 4))
	return errors.Join(err, unanswered, c.Close())
}

type conn struct {
	net.Conn
	proxy   *Proxy
	address string
}

// Write relies on franz-go writing one whole request at a time.
func (c *conn) Write(request []byte) (int, error) {
	p, key := c.proxy, kmsg.Key(binary.BigEndian.Uint16(request[4:]))
	if p.Before != nil {
		p.Before(key, request)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Contains(p.keys, key) {
		return c.Conn.Write(request)
	}
	p.keys, p.held, p.address = nil, slices.Clone(request), c.address
	return len(request), c.Close()
}
