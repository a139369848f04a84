package e2e

import (
	"bytes"
	"context"
	wire "encoding/binary"
	"io"
	"net"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/stretchr/testify/require"
)

// tcpProxy gives one test an outage of a server that other tests are using.
type tcpProxy struct {
	net.Listener
	mu     sync.Mutex
	target string
	uptime context.Context // connections close when it ends
	cut    context.CancelFunc

	muteAll, muteStreams atomic.Bool // drop the server's replies: all of them, or those to a request for its log

	drops atomic.Pointer[func(request []byte) bool] // says which requests end their connection instead of arriving
}

// proxyDatabase routes the commands started afterwards through a proxy.
func (r *rig) proxyDatabase() *tcpProxy {
	return r.proxyDatabaseWith(func(client, server net.Conn) { io.Copy(client, server) })
}

func (r *rig) proxyDatabaseWith(copyReplies func(client, server net.Conn)) *tcpProxy {
	u, err := url.Parse(r.url)
	require.NoError(r.t, err)
	p := r.newTCPProxy(u.Host, copyReplies)
	u.Host = p.Addr().String()
	r.set("database.url", u.String())
	return p
}

// proxyKafka does the same for a single broker. It replaces the advertised port, or clients would connect directly.
func (r *rig) proxyKafka() *tcpProxy {
	brokers, err := r.admin.ListBrokers(r.t.Context())
	require.NoError(r.t, err)
	if len(brokers) != 1 {
		r.t.Skip("the Kafka proxy needs a cluster of one broker")
	}
	host, port := brokers[0].Host, int(brokers[0].Port)
	endpoint := func(port int) []byte { return wire.BigEndian.AppendUint32([]byte(host), uint32(port)) }
	p := r.newTCPProxy(net.JoinHostPort(host, strconv.Itoa(port)), func(client, server net.Conn) {
		for {
			var frame bytes.Buffer
			if _, err := io.CopyN(&frame, server, 4); err != nil {
				return
			}
			if _, err := io.CopyN(&frame, server, int64(wire.BigEndian.Uint32(frame.Bytes()))); err != nil {
				return
			}
			client.Write(bytes.ReplaceAll(frame.Bytes(), endpoint(port), endpoint(client.LocalAddr().(*net.TCPAddr).Port)))
		}
	})
	r.set("kafka.bootstrap.servers", p.Addr().String())
	return p
}

func (r *rig) newTCPProxy(target string, copyReplies func(client, server net.Conn)) *tcpProxy {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(r.t, err)
	p := &tcpProxy{Listener: listener, target: target}
	p.restore()
	r.t.Cleanup(func() {
		p.Close()
		p.cut()
	})
	go func() {
		for {
			client, err := p.Accept()
			if err != nil {
				return
			}
			go p.forward(client, copyReplies)
		}
	}()
	return p
}

func (p *tcpProxy) forward(client net.Conn, copyReplies func(client, server net.Conn)) {
	defer client.Close()
	p.mu.Lock()
	uptime, target := p.uptime, p.target
	p.mu.Unlock()
	server, err := new(net.Dialer).DialContext(uptime, "tcp", target)
	if err != nil {
		return
	}
	defer context.AfterFunc(uptime, func() { server.Close() })()
	muted := &mutedConn{Conn: client, proxy: p}
	go func() {
		_, _ = io.Copy(server, muted)
		server.Close()
	}()
	copyReplies(muted, server)
}

// mutedConn is the client's side of a proxied connection.
type mutedConn struct {
	net.Conn
	proxy  *tcpProxy
	stream atomic.Bool
	muted  bool // for good: TCP never skips bytes
}

func (c *mutedConn) Read(b []byte) (int, error) {
	const binlogDump, binlogDumpGTID = "\x00\x12", "\x00\x1e" // sequence number and command
	n, err := c.Conn.Read(b)
	if command := string(b[min(n, 3):min(n, 5)]); command == binlogDump || command == binlogDumpGTID || bytes.Contains(b[:n], []byte("START_REPLICATION")) {
		c.stream.Store(true)
	}
	if drops := c.proxy.drops.Load(); drops != nil && n > 0 && (*drops)(b[:n]) {
		return 0, net.ErrClosed
	}
	return n, err
}

func (c *mutedConn) Write(b []byte) (int, error) {
	if c.muted = c.muted || c.proxy.muteAll.Load() || c.proxy.muteStreams.Load() && c.stream.Load(); c.muted {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// redirect sends new connections to another server, and leaves open ones alone.
func (p *tcpProxy) redirect(target string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.target = target
}

// restore ends the outage that cut began.
func (p *tcpProxy) restore() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.uptime, p.cut = context.WithCancel(context.Background())
}
