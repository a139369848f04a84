package conn

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// sniffWait bounds the inspection of a port that does not answer like a broker.
const sniffWait = 2 * time.Second

// hello is a request that every broker answers without a login: ApiVersions, version 0, with the
// correlation id 7 and an empty client id.
var hello = []byte{0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 7, 0, 0}

// sniff sends hello without TLS and identifies the server by the first bytes of its response. If the port closes the
// connection instead, sniff tries a TLS handshake. It returns nil if it learns nothing.
func (c *Conn) sniff(ctx context.Context, addr string) *diagnosis.Diagnosis {
	ctx, cancel := context.WithTimeout(ctx, sniffWait)
	defer cancel()
	conn, err := c.connect(ctx, "tcp", addr)
	if err != nil {
		return nil
	}
	defer func() { _ = conn.Close() }()
	deadline, _ := ctx.Deadline()
	_ = conn.SetDeadline(deadline)
	if _, err := conn.Write(hello); err != nil {
		return nil
	}
	answer := make([]byte, 16)
	n, err := io.ReadAtLeast(conn, answer, 8)
	if err != nil && n == 0 && !c.Config.UsesTLS() && c.speaksTLS(ctx, addr) {
		return speaksTLS(addr)
	}
	return c.recognise(addr, answer[:n])
}

// speaksTLS offers a handshake and accepts any certificate: nothing is sent after it.
func (c *Conn) speaksTLS(ctx context.Context, addr string) bool {
	conn, err := c.connect(ctx, "tcp", addr)
	if err != nil {
		return false
	}
	defer func() { _ = conn.Close() }()
	err = tls.Client(conn, &tls.Config{InsecureSkipVerify: true}).HandshakeContext(ctx)
	var remote *net.OpError
	return err == nil || errors.As(err, &remote) && remote.Op == "remote error"
}

func speaksTLS(addr string) *diagnosis.Diagnosis {
	return diagnosis.Usage.New("kafka broker "+addr, "the listener requires TLS").
		Say("set security.protocol to SSL or SASL_SSL")
}

// recognise identifies a server by the start of its response.
func (c *Conn) recognise(addr string, b []byte) *diagnosis.Diagnosis {
	e := &diagnosis.Diagnosis{Kind: diagnosis.Usage, Thing: "kafka broker " + addr,
		Fix: diagnosis.Say("correct the port in bootstrap.servers")}
	switch {
	case bytes.HasPrefix(b, []byte("HTTP/")):
		e.Reason = "this is a web server, not Kafka"
	case len(b) >= 5 && b[0] == 'E' && b[1] == 0 && b[2] == 0:
		e.Reason = "this is a PostgreSQL server, not Kafka"
	case len(b) >= 5 && b[3] == 0 && (b[4] == 10 || b[4] == 0xff) && b[2] == 0:
		e.Reason = "this is a MySQL or MariaDB server, not Kafka"
	case len(b) >= 3 && b[0] == 0x15 && b[1] == 3:
		if c.Config.UsesTLS() {
			return nil
		}
		return speaksTLS(addr)
	case len(b) >= 8 && binary.BigEndian.Uint32(b[4:8]) == 7 && b[0] == 0:
		switch {
		case c.Config.UsesTLS():
			e.Reason, e.Fix = "this is a Kafka listener without TLS", diagnosis.Say("set security.protocol to PLAINTEXT or SASL_PLAINTEXT\nor use the port of a TLS listener")
		case !c.Config.UsesSASL():
			e.Reason, e.Fix = "this Kafka listener requires SASL or belongs to a controller", diagnosis.Say("set security.protocol to SASL_PLAINTEXT\nor use a broker's port in bootstrap.servers")
		default:
			return nil
		}
	default:
		return nil
	}
	return e
}
