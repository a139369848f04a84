package kafkatest

import (
	"context"
	"encoding/binary"
	"net"
	"sync"
	"sync/atomic"
)

// Tap is a network that sees the API key of each request, and can lose the request or its response.
type Tap struct {
	// Fault is called for each request.
	Fault func(key int16) Fault
	seen  func(key int16) // called after Fault; may be nil
}

// Fault is what a Tap does to a request.
type Fault int

// The faults of a Tap.
const (
	Pass         Fault = iota
	LoseRequest        // The connection closes before the request is sent.
	LoseResponse       // The request arrives, and the connection closes instead of its response.
	DropRequest        // The connection stays open, but sends nothing from now on.
	DropResponse       // The request arrives, but the open connection receives nothing from now on.
)

// Dial is the dialer for a client on the Tap.
func (t *Tap) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &tapped{Conn: c, tap: t}, nil
}

type tapped struct {
	net.Conn
	tap   *Tap
	state atomic.Int32 // a Fault
}

// Write is called by the library with one whole request.
func (c *tapped) Write(b []byte) (int, error) {
	if Fault(c.state.Load()) == DropRequest {
		return len(b), nil
	}
	if len(b) < 6 {
		return c.Conn.Write(b)
	}
	key := int16(binary.BigEndian.Uint16(b[4:6]))
	fault := c.tap.Fault(key)
	if c.tap.seen != nil {
		defer c.tap.seen(key)
	}
	switch fault {
	case LoseRequest:
		_ = c.Close()
		return 0, net.ErrClosed
	case DropRequest:
		c.state.Store(int32(fault))
		return len(b), nil
	case LoseResponse, DropResponse:
		c.state.Store(int32(fault))
	}
	return c.Conn.Write(b)
}

func (c *tapped) Read(b []byte) (int, error) {
	for {
		n, err := c.Conn.Read(b)
		if err != nil {
			return n, err
		}
		switch Fault(c.state.Load()) {
		case Pass:
			return n, nil
		case LoseResponse:
			_ = c.Close()
			return 0, net.ErrClosed
		}
	}
}

// KeyTap is a Tap that applies one Fault to the requests with one API key.
type KeyTap struct {
	Tap
	mu    sync.Mutex
	key   int16
	mode  Fault
	times int
	Hit   chan struct{} // signals each fault, until its buffer is full
	on    map[int16]func()
}

// NewKeyTap passes everything until Set is called.
func NewKeyTap() *KeyTap {
	f := &KeyTap{Hit: make(chan struct{}, 100), on: map[int16]func(){}}
	f.seen = func(key int16) {
		f.mu.Lock()
		heard := f.on[key]
		f.mu.Unlock()
		if heard != nil {
			heard()
		}
	}
	f.Fault = func(key int16) Fault {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.times == 0 || key != f.key {
			return Pass
		}
		f.times--
		select {
		case f.Hit <- struct{}{}:
		default:
		}
		return f.mode
	}
	return f
}

// Set applies a fault to the next requests with a key, so many times.
func (f *KeyTap) Set(key int16, mode Fault, times int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.key, f.mode, f.times = key, mode, times
}

// On calls do after each later request with a key.
func (f *KeyTap) On(key int16, do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.on[key] = do
}
