package main

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strconv"
	"time"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/outbox"
)

// rawTailer decodes the log and produces with no transactions, stored position or failure handling.
// Every start reads from where the first one began.
type rawTailer struct {
	b       *tailBed
	columns []string
	from    gomysql.Position
	end     func()
}

// rowFunc receives an inserted row as a function from column number to value.
type rowFunc func(column func(int) []byte)

func (t *rawTailer) start(ctx context.Context) (int, error) {
	if t.columns == nil {
		if err := t.prepare(ctx); err != nil {
			return 0, err
		}
	}
	client, err := producer(t.b.s.kafka)
	if err != nil {
		return 0, err
	}
	read := t.readBinlog
	if t.b.dialect == outbox.Postgres {
		read = t.readWAL
	}
	at := func(name string) int { return slices.Index(t.columns, name) }
	topic, key, payload, id := at("topic"), at("aggregate_id"), at("payload"), at("event_id")
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	t.end = func() { cancel(); <-done }
	go func() {
		defer close(done)
		defer client.Close()
		err := read(ctx, func(column func(int) []byte) {
			client.Produce(ctx, &kgo.Record{Topic: string(column(topic)), Key: column(key), Value: column(payload),
				Headers: []kgo.RecordHeader{{Key: "event_id", Value: column(id)}}}, nil)
		})
		if ctx.Err() == nil {
			fmt.Fprintln(os.Stderr, "bench: raw loop:", err)
		}
	}()
	return os.Getpid(), nil
}

func (t *rawTailer) stop() { t.end() }

func (t *rawTailer) prepare(ctx context.Context) error {
	db := t.b.db
	rows, err := db.QueryContext(ctx, "SELECT * FROM outbox_events LIMIT 0")
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }()
	if t.columns, err = rows.Columns(); err != nil {
		return err
	}
	if err := rows.Err(); err != nil {
		return err
	}
	var unused any
	switch t.b.dialect {
	case outbox.MySQL:
		return db.QueryRowContext(ctx, "SHOW BINARY LOG STATUS").Scan(&t.from.Name, &t.from.Pos, &unused, &unused, &unused)
	case outbox.MariaDB:
		return db.QueryRowContext(ctx, "SHOW MASTER STATUS").Scan(&t.from.Name, &t.from.Pos, &unused, &unused)
	}
	if _, err := db.ExecContext(ctx, "CREATE PUBLICATION raw FOR TABLE outbox_events WITH (publish = 'insert')"); err != nil {
		return err
	}
	_, err = db.ExecContext(ctx, "SELECT pg_create_logical_replication_slot($1, 'pgoutput')", t.b.name+"_raw")
	return err
}

func (t *rawTailer) readWAL(ctx context.Context, emit rowFunc) error {
	config, err := pgconn.ParseConfig(t.b.url)
	if err != nil {
		return err
	}
	config.RuntimeParams["replication"], config.RuntimeParams["wal_sender_timeout"] = "database", "0"
	conn, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }()
	err = pglogrepl.StartReplication(ctx, conn, t.b.name+"_raw", 0, pglogrepl.StartReplicationOptions{
		PluginArgs: []string{"proto_version '1'", "publication_names 'raw'", "binary 'true'"}})
	if err != nil {
		return err
	}
	// Watching ctx for each message would slow the loop down.
	defer context.AfterFunc(ctx, func() { _ = conn.Conn().SetDeadline(time.Now()) })()
	for {
		received, err := conn.ReceiveMessage(context.Background())
		if err != nil {
			return err
		}
		data, ok := received.(*pgproto3.CopyData)
		if !ok || data.Data[0] != pglogrepl.XLogDataByteID {
			continue
		}
		wal, err := pglogrepl.ParseXLogData(slices.Clone(data.Data[1:]))
		if err != nil {
			return err
		}
		message, err := pglogrepl.Parse(wal.WALData)
		if err != nil {
			return err
		}
		if insert, ok := message.(*pglogrepl.InsertMessage); ok {
			emit(func(i int) []byte { return insert.Tuple.Columns[i].Data })
		}
	}
}

func (t *rawTailer) readBinlog(ctx context.Context, emit rowFunc) error {
	u, err := url.Parse(t.b.url)
	if err != nil {
		return err
	}
	port, err := strconv.ParseUint(u.Port(), 10, 16)
	if err != nil {
		return fmt.Errorf("-database needs a port: %w", err)
	}
	password, _ := u.User.Password()
	syncer := replication.NewBinlogSyncer(replication.BinlogSyncerConfig{ServerID: 770002, Flavor: u.Scheme,
		Host: u.Hostname(), Port: uint16(port), User: u.User.Username(), Password: password, Logger: warnings()})
	defer syncer.Close()
	stream, err := syncer.StartSync(t.from)
	if err != nil {
		return err
	}
	for {
		event, err := stream.GetEvent(ctx)
		if err != nil {
			return err
		}
		rows, ok := event.Event.(*replication.RowsEvent)
		if !ok || string(rows.Table.Schema) != t.b.name || string(rows.Table.Table) != "outbox_events" {
			continue
		}
		for _, row := range rows.Rows {
			emit(func(i int) []byte {
				if text, ok := row[i].(string); ok {
					return []byte(text)
				}
				value, _ := row[i].([]byte)
				return value
			})
		}
	}
}
