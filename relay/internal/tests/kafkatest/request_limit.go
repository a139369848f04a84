package kafkatest

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
)

// RequestLimit gives a fake cluster a socket.request.max.bytes, and counts the connections that it closes for that.
func RequestLimit(t testing.TB, limit int, closes *atomic.Int32) kfake.Opt {
	return kfake.ListenFn(func(network, address string) (net.Listener, error) {
		l, err := new(net.ListenConfig).Listen(t.Context(), network, address)
		return strictListener{l, limit, closes}, err
	})
}

// strictListener closes a connection as soon as it has read the length of a request over its limit, as brokers do.
type strictListener struct {
	net.Listener
	limit  int
	closes *atomic.Int32
}

func (l strictListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &strictConn{Conn: c, listener: l, request: strings.NewReader("")}, nil
}

type strictConn struct {
	net.Conn
	listener strictListener
	request  io.Reader
}

func (c *strictConn) Read(b []byte) (int, error) {
	if n, _ := c.request.Read(b); n > 0 {
		return n, nil
	}
	length := make([]byte, 4)
	if _, err := io.ReadFull(c.Conn, length); err != nil {
		return 0, err
	}
	size := int(binary.BigEndian.Uint32(length))
	if size > c.listener.limit {
		c.listener.closes.Add(1)
		_ = c.Close()
		return 0, io.EOF
	}
	c.request = io.MultiReader(bytes.NewReader(length), io.LimitReader(c.Conn, int64(size)))
	return c.request.Read(b)
}
