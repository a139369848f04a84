package pgwal

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/postrider/postrider/relay/internal/source/postgres/pgtable"
)

const (
	statusInterval = 500 * time.Millisecond
	checkInterval  = time.Second
	readBuffer     = 256 << 10
)

// timeouts say how long each side tolerates the other's silence. A busy server replies only after half of its own.
type timeouts struct{ server, client time.Duration }

var (
	watchTimeouts = timeouts{server: 8 * time.Second, client: 6 * time.Second}
	// Reconnecting decodes the current transaction again, so a durable stream waits longer.
	durableTimeouts = timeouts{server: time.Minute, client: time.Minute}
)

// session is a replication connection.
type session struct {
	conn      *pgconn.PgConn
	pid       uint32 // of the backend; behind a proxy, the handshake names another
	timeout   time.Duration
	socket    socket
	behind    atomic.Bool   // The decoder sets it; see gatheringConn.
	confirmed atomic.Uint64 // the only LSN ever reported to the server
}

// socket counts reads, to tell a silent server from a reader that has paused.
type socket struct {
	io.Reader
	steps atomic.Uint64 // odd during a read
}

func (s *socket) Read(p []byte) (int, error) {
	s.steps.Add(1)
	defer s.steps.Add(1)
	return s.Reader.Read(p)
}

// liftTimeouts lets a session read rows for as long as it takes, whatever the role's defaults are. Its argument says
// whether that ends with the transaction.
const liftTimeouts = `SELECT set_config(name, '0', %t) FROM unnest(ARRAY['statement_timeout', 'lock_timeout', 'transaction_timeout',
	'idle_session_timeout', 'idle_in_transaction_session_timeout']) name WHERE current_setting(name, true) <> '0'`

// dial leaves settings to the caller, because a pooler refuses most of them as startup parameters.
func (l *walLog) dial(ctx context.Context, config *pgconn.Config) (*pgconn.PgConn, error) {
	if l.access.Charset != nil {
		config.RuntimeParams["client_encoding"] = pgtable.Unconverted
	}
	limited, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	conn, err := pgconn.ConnectConfig(limited, config)
	if err != nil {
		return nil, l.access.Explain(ctx, err)
	}
	return conn, nil
}

func closeConn(conn *pgconn.PgConn) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = conn.Close(ctx)
}

func (l *walLog) connect(ctx context.Context, t timeouts) (_ *session, err error) {
	c := &session{timeout: t.client}
	config := l.access.Config.Config.Copy()
	config.RuntimeParams["replication"] = "database"
	setup := fmt.Sprintf(liftTimeouts, false) + "; SET bytea_output = hex"
	if config.RuntimeParams["wal_sender_timeout"] == "" {
		setup += fmt.Sprintf("; SET wal_sender_timeout = %d", t.server.Milliseconds())
	}
	config.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		if l.access.Pooled { // A pooler that ignores the replication parameter gives an ordinary, shared session.
			if _, err := pglogrepl.IdentifySystem(ctx, conn); err != nil {
				return err
			}
		}
		results, err := conn.Exec(ctx, "SELECT pg_backend_pid(); "+setup).ReadAll()
		if err == nil {
			_, err = fmt.Sscan(string(results[0].Rows[0][0]), &c.pid)
		}
		return err
	}
	config.DialFunc = gathering(config.DialFunc, &c.behind)
	config.BuildFrontend = func(r io.Reader, w io.Writer) *pgproto3.Frontend {
		c.socket.Reader = r
		return pgproto3.NewFrontend(bufio.NewReaderSize(&c.socket, readBuffer), w)
	}
	if c.conn, err = l.dial(ctx, config); err != nil {
		if l.access.Pooled && refusesReplication(err) {
			return nil, errNoReplication
		}
		return nil, l.explainLimits(ctx, err)
	}
	return c, nil
}

func (c *session) close() { closeConn(c.conn) }

// start uses protocol version 1, in which the server sends only committed transactions and spills large ones to disk.
func (c *session) start(ctx context.Context, slot, publication string, from pglogrepl.LSN) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	err := pglogrepl.StartReplication(ctx, c.conn, slot, from, pglogrepl.StartReplicationOptions{
		Mode: pglogrepl.LogicalReplication, PluginArgs: []string{"proto_version '1'", "publication_names '" + publication + "'"},
	})
	if err != nil {
		return fmt.Errorf("start replication from slot %s: %w", slot, err)
	}
	return nil
}

func (c *session) confirm(lsn pglogrepl.LSN) {
	for {
		if old := c.confirmed.Load(); uint64(lsn) <= old || c.confirmed.CompareAndSwap(old, uint64(lsn)) {
			return
		}
	}
}

// handler consumes a session. Only check runs concurrently with the other methods.
type handler interface {
	// message receives a pgoutput message, which is not empty and is valid until the call returns.
	message(ctx context.Context, data pglogrepl.XLogData) error
	// keepalive receives the LSN up to which the server has decoded.
	keepalive(lsn pglogrepl.LSN)
	check(ctx context.Context) error
}

// run streams until ctx ends or something fails, and returns the cause.
func (c *session) run(ctx context.Context, h handler) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var wg sync.WaitGroup
	wg.Go(func() { stop(c.receive(ctx, h)) })
	wg.Go(func() { stop(c.heartbeat(ctx)) })
	wg.Go(func() {
		stop(every(ctx, checkInterval, func() error {
			ctx, cancel := context.WithTimeout(ctx, c.timeout)
			defer cancel()
			return h.check(ctx)
		}))
	})
	<-ctx.Done()
	_ = c.conn.Conn().SetDeadline(time.Now())
	wg.Wait()
	_ = c.conn.Conn().SetDeadline(time.Now().Add(time.Second))
	_ = c.sendStatus(ctx) // a short run must release WAL too
	return context.Cause(ctx)
}

func every(ctx context.Context, interval time.Duration, do func() error) error {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
			if err := do(); err != nil {
				return err
			}
		}
	}
}

func (c *session) sendStatus(ctx context.Context) error {
	lsn := pglogrepl.LSN(c.confirmed.Load())
	return pglogrepl.SendStandbyStatusUpdate(ctx, c.conn, pglogrepl.StandbyStatusUpdate{
		WALWritePosition: lsn, WALFlushPosition: lsn, WALApplyPosition: lsn, ReplyRequested: c.socket.steps.Load()%2 == 1,
	})
}

// heartbeat is independent of receive, which blocks while Kafka is slow.
func (c *session) heartbeat(ctx context.Context) error {
	var last uint64
	var silence time.Duration
	return every(ctx, statusInterval, func() error {
		if steps := c.socket.steps.Load(); steps != last || steps%2 == 0 {
			last, silence = steps, 0
		} else if silence += statusInterval; silence >= c.timeout {
			return fmt.Errorf("the replication connection was silent for %s", c.timeout)
		}
		if err := c.sendStatus(ctx); err != nil {
			return fmt.Errorf("write to the replication connection: %w", err)
		}
		return nil
	})
}

// receive reads from the frontend, which unlike the PgConn may be written to at the same time.
func (c *session) receive(ctx context.Context, h handler) error {
	for {
		msg, err := c.conn.Frontend().Receive()
		switch msg := msg.(type) {
		case *pgproto3.CopyData:
			err = dispatch(ctx, h, msg.Data)
		case *pgproto3.ErrorResponse:
			err = pgconn.ErrorResponseToPgError(msg)
		case *pgproto3.CopyDone, *pgproto3.CommandComplete:
			err = errors.New("the server ended replication")
		}
		if err != nil {
			return fmt.Errorf("read the WAL: %w", err)
		}
	}
}

func dispatch(ctx context.Context, h handler, data []byte) error {
	switch {
	case len(data) == 0:
	case data[0] == pglogrepl.PrimaryKeepaliveMessageByteID:
		k, err := pglogrepl.ParsePrimaryKeepaliveMessage(data[1:])
		if err == nil {
			h.keepalive(k.ServerWALEnd)
		}
		return err
	case data[0] == pglogrepl.XLogDataByteID:
		if x, err := pglogrepl.ParseXLogData(data[1:]); err == nil && len(x.WALData) > 0 {
			return h.message(ctx, x)
		}
	}
	return errors.New("unrecognized replication message")
}
