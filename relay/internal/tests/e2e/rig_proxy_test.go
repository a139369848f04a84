package e2e

import (
	"bytes"
	wire "encoding/binary"
	"io"
	"net"
	"net/url"
	"strconv"
	"sync/atomic"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testproxy"
)

// tcpProxy gives one test an outage of a server that other tests are using.
type tcpProxy struct {
	*testproxy.Proxy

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
	u.Host = p.Addr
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
	r.set("kafka.bootstrap.servers", p.Addr)
	return p
}

func (r *rig) newTCPProxy(target string, copyReplies func(client, server net.Conn)) *tcpProxy {
	p := &tcpProxy{}
	p.Proxy = testproxy.New(r.t, target, func(c *testproxy.Conn) {
		client := &mutedConn{Conn: c.Client, proxy: p}
		go func() {
			_, _ = io.Copy(c.Server, client)
			c.Server.Close()
		}()
		copyReplies(client, c.Server)
	})
	return p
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
