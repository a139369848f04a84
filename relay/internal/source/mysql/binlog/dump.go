package binlog

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"time"

	"github.com/go-mysql-org/go-mysql/client"
	gomysql "github.com/go-mysql-org/go-mysql/mysql"
)

const (
	firstOffset  = 4 // after the magic number
	heartbeat    = 500 * time.Millisecond
	watchTimeout = 5 * time.Second
	readTimeout  = time.Minute // a server may be silent while it searches a file for a GTID
	// Once a heartbeat or a transaction has arrived, the server is no longer silent for that reason.
	streamTimeout = 30 * time.Second
)

// request asks the server for its binlog on behalf of the replica with the given server_id.
type request func(c *client.Conn, id uint32) error

var littleEndian = binary.LittleEndian

// command returns the start of a packet, with room for its header.
func command(code byte) []byte { return []byte{0, 0, 0, 0, code} }

func send(c *client.Conn, packet []byte) error {
	c.ResetSequence()
	return c.WritePacket(packet)
}

func fromOffset(at coordinate) request {
	return func(c *client.Conn, id uint32) error {
		packet := littleEndian.AppendUint32(command(gomysql.COM_BINLOG_DUMP), uint32(at.offset))
		packet = littleEndian.AppendUint32(littleEndian.AppendUint16(packet, 0), id) // no flags
		return send(c, append(packet, at.file...))
	}
}

func (l *log) afterGTIDs(done gomysql.GTIDSet) request {
	return func(c *client.Conn, id uint32) error {
		if l.table.MariaDB {
			if _, err := c.Execute("SET @slave_gtid_strict_mode = 1, @slave_connect_state = '" + done.String() + "'"); err != nil {
				return err
			}
			return fromOffset(coordinate{})(c, id)
		}
		packet := littleEndian.AppendUint32(littleEndian.AppendUint16(command(gomysql.COM_BINLOG_DUMP_GTID), 0), id) // no flags
		packet = littleEndian.AppendUint64(littleEndian.AppendUint32(packet, 0), firstOffset)                        // no file name
		set := done.Encode()
		return send(c, append(littleEndian.AppendUint32(packet, uint32(len(set))), set...))
	}
}

func (l *log) dumpAt(ctx context.Context, at coordinate, timeout time.Duration) (*dump, error) {
	return l.dump(ctx, timeout, fromOffset(at))
}

func (l *log) dumpAfter(ctx context.Context, done gomysql.GTIDSet) (*dump, error) {
	d, err := l.dump(ctx, readTimeout, l.afterGTIDs(done))
	if code(err) == gomysql.ER_MASTER_FATAL_ERROR_READING_BINLOG {
		return nil, lost("the server cannot resume after %q: %v", done, err)
	}
	return d, err
}

func (l *log) dump(ctx context.Context, timeout time.Duration, start request) (*dump, error) {
	user, password, secure := l.table.Credentials()
	d, err := l.connect(ctx, user, password, secure, timeout, start)
	if err != nil && l.table.TLSOptional && strings.Contains(err.Error(), "does not support TLS") {
		d, err = l.connect(ctx, user, password, nil, timeout, start)
	}
	if err != nil && ctx.Err() != nil {
		return nil, context.Cause(ctx)
	} else if err != nil {
		return nil, fmt.Errorf("open a replication connection: %w", err)
	}
	return d, nil
}

// session prepares a replication connection. The names differ by version. NONE declares support for checksums while
// keeping them off the first event, and the write timeout is long because reading pauses while Kafka is unavailable.
var session = fmt.Sprintf("SET @master_binlog_checksum = 'NONE', @source_binlog_checksum = 'NONE', @mariadb_slave_capability = 4, "+
	"@master_heartbeat_period = %[1]d, @source_heartbeat_period = %[1]d, SESSION net_write_timeout = 86400", heartbeat.Nanoseconds())

func (l *log) connect(ctx context.Context, user, password string, secure *tls.Config, timeout time.Duration, start request) (_ *dump, err error) {
	conn, err := l.table.Dial(ctx)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	defer func() {
		if err != nil {
			_ = conn.Close()
		}
	}()
	dialed := func(context.Context, string, string) (net.Conn, error) { return conn, nil }
	c, err := client.ConnectWithDialer(ctx, l.table.Net, l.table.Addr, user, password, "", dialed, func(c *client.Conn) error {
		c.SetTLSConfig(secure)
		c.ReadTimeout = timeout
		return nil
	})
	if err != nil {
		return nil, err
	}
	if _, err := c.Execute(session); err != nil {
		return nil, err
	}
	d := &dump{id: rand.Uint32() | 1<<31, parser: newParser(l.flavor)} // clients with the same id disconnect each other
	if err := start(c, d.id); err != nil {
		return nil, err
	}
	// From here on the packets are read directly, because the library would hold each event in memory whole.
	d.socket = socket{conn: c.Conn.Conn, raw: conn, timeout: timeout}
	d.packet.from = bufio.NewReaderSize(&d.socket, 64<<10)
	if _, err := d.next(ctx); err != nil { // the name of the first file, or a refusal
		return nil, err
	}
	return d, nil
}
