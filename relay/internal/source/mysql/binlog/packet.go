package binlog

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"time"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"
)

// socket ends a read when the server has been silent for too long, or when ctx ends.
type socket struct {
	conn, raw net.Conn // raw is below any TLS
	timeout   time.Duration
	ctx       context.Context // of the current call
}

func (s *socket) Read(p []byte) (int, error) {
	defer context.AfterFunc(s.ctx, func() { _ = s.raw.Close() })()
	if err := s.conn.SetReadDeadline(time.Now().Add(s.timeout)); err != nil {
		return 0, err
	}
	n, err := s.conn.Read(p)
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF // EOF is the end of a packet
	}
	return n, err
}

// packet reads one packet of the client protocol, which arrives in frames of up to 16 MiB.
type packet struct {
	from *bufio.Reader
	left int  // of the current frame
	more bool // another frame follows
}

// next skips what is left of the packet and starts the following one.
func (p *packet) next() error {
	if p.left > 0 || p.more {
		if _, err := io.Copy(io.Discard, p); err != nil {
			return err
		}
	}
	p.more = true
	return nil
}

func (p *packet) Read(b []byte) (int, error) {
	for p.left == 0 {
		if !p.more {
			return 0, io.EOF
		}
		header, err := p.from.Peek(4)
		if err != nil {
			return 0, err
		}
		p.left = int(gomysql.FixedLengthInt(header[:3]))
		p.more = p.left == gomysql.MaxPayloadLen
		_, _ = p.from.Discard(4) // it is buffered
	}
	n, err := p.from.Read(b[:min(len(b), p.left)])
	p.left -= n
	return n, err
}
