package binlog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"strings"
	"time"

	"github.com/go-mysql-org/go-mysql/client"
	gomysql "github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
)

const (
	firstOffset  = 4 // after the magic number
	heartbeat    = 500 * time.Millisecond
	watchTimeout = 5 * time.Second
	readTimeout  = time.Minute // a server may be silent while it searches a file for a GTID
)

// dump is one replication connection.
type dump struct {
	id     uint32
	events *replication.BinlogStreamer
	close  func()
	queued []*replication.BinlogEvent // the rest of a compressed transaction
	at     coordinate                 // the end of the last event
}

type startFunc func(*replication.BinlogSyncer) (*replication.BinlogStreamer, error)

func (l *log) dumpAt(ctx context.Context, at coordinate, timeout time.Duration) (*dump, error) {
	return l.dump(ctx, timeout, func(s *replication.BinlogSyncer) (*replication.BinlogStreamer, error) {
		return s.StartSync(gomysql.Position{Name: at.file, Pos: uint32(at.offset)})
	})
}

func (l *log) dumpAfter(ctx context.Context, done gomysql.GTIDSet) (*dump, error) {
	d, err := l.dump(ctx, readTimeout, func(s *replication.BinlogSyncer) (*replication.BinlogStreamer, error) {
		return s.StartSyncGTID(done.Clone())
	})
	if code(err) == gomysql.ER_MASTER_FATAL_ERROR_READING_BINLOG {
		return nil, lost("the server cannot resume after %q: %v", done, err)
	}
	return d, err
}

func (l *log) dump(ctx context.Context, timeout time.Duration, start startFunc) (*dump, error) {
	config := replication.BinlogSyncerConfig{
		ServerID: rand.Uint32() | 1<<31, // clients with the same id disconnect each other
		Flavor:   l.flavor, Host: l.table.Addr,
		Logger:          slog.New(slog.DiscardHandler), // the library logs its configuration, with the TLS key
		HeartbeatPeriod: heartbeat, ReadTimeout: timeout, DisableRetrySync: true, VerifyChecksum: true,
		ParseTime: true, RenderJSONAsMySQLText: true, DiscardGTIDSet: true, EventCacheCount: 32, PayloadDecoderConcurrency: 1,
		RowsEventDecodeFunc: deferRows,
		Option: func(c *client.Conn) error {
			// Reading pauses while Kafka is unavailable.
			_, err := c.Execute("SET SESSION net_write_timeout = 86400")
			return err
		},
	}
	config.User, config.Password, config.TLSConfig = l.table.Credentials()
	d, err := l.connect(ctx, config, start)
	if err != nil && l.table.TLSOptional && strings.Contains(err.Error(), "does not support TLS") {
		config.TLSConfig = nil
		d, err = l.connect(ctx, config, start)
	}
	if err != nil && ctx.Err() != nil {
		return nil, context.Cause(ctx)
	} else if err != nil {
		return nil, fmt.Errorf("open a replication connection: %w", err)
	}
	return d, nil
}

func (l *log) connect(ctx context.Context, config replication.BinlogSyncerConfig, start startFunc) (*dump, error) {
	conn, err := (&net.Dialer{Timeout: l.table.ConnectTimeout}).DialContext(ctx, l.table.Net, l.table.Addr)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	dialed := false
	config.Dialer = func(context.Context, string, string) (net.Conn, error) {
		// On Close the library reconnects to KILL its connection id, which after a failover is someone else's.
		if dialed {
			return nil, net.ErrClosed
		}
		dialed = true
		return conn, nil
	}
	syncer := replication.NewBinlogSyncer(config)
	d := &dump{id: config.ServerID, close: func() { _ = conn.Close(); syncer.Close() }}
	if d.events, err = start(syncer); err == nil {
		_, err = d.next(ctx) // the name of the first file, or a refusal
	}
	if err != nil {
		d.close()
		return nil, err
	}
	return d, nil
}

// deferRows leaves the row images encoded, in place of the rows. Only committed outbox inserts are decoded.
func deferRows(e *replication.RowsEvent, data []byte) error {
	n, err := e.DecodeHeader(data)
	e.Rows = [][]any{{data[n:]}}
	return err
}

func rowImages(e *replication.RowsEvent) []byte { return e.Rows[0][0].([]byte) }

func (d *dump) next(ctx context.Context) (*replication.BinlogEvent, error) {
	for len(d.queued) == 0 {
		e, err := d.events.GetEvent(ctx)
		if err != nil {
			return nil, d.explain(err)
		}
		d.at.offset = max(d.at.offset, int64(e.Header.LogPos))
		switch body := e.Event.(type) {
		case *replication.RotateEvent:
			d.at = coordinate{string(body.NextLogName), int64(body.Position)}
		case *replication.TransactionPayloadEvent:
			d.queued = body.Events
			continue
		}
		return e, nil
	}
	e := d.queued[0]
	d.queued[0], d.queued = nil, d.queued[1:]
	return e, nil
}

func (d *dump) explain(err error) error {
	if e, ok := errors.AsType[*replication.EventError](err); ok { // its text quotes the event's data
		return undecodable(d.at.String(), fmt.Sprintf("cannot decode a %s", e.Header.EventType))
	}
	if strings.Contains(err.Error(), "same server_") {
		return fmt.Errorf("server_id %d is used by another client; the next connection picks a new one: %w", d.id, err)
	}
	if code(err) == gomysql.ER_MASTER_FATAL_ERROR_READING_BINLOG && strings.Contains(err.Error(), "GTID") {
		return lost("%v", err)
	}
	return fmt.Errorf("read the binlog: %w", err)
}
