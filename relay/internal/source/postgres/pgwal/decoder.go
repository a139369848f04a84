package pgwal

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgtable"
)

// decoder follows transactions and table versions through pglogrepl's messages, and assigns positions.
type decoder struct {
	log   *walLog
	table *pgtable.Table
	from  position
	out   *buffer
	gate  commitGate

	baseTypes map[uint32]uint32 // of domains
	mapper    *mapper
	commit    pglogrepl.LSN // of the current transaction; 0 between transactions
	last      cdc.Position  // after its latest insert

	objects     largeObjects
	xid         uint32    // of the current transaction
	committedAt time.Time // of the current transaction
	row         [][]byte  // reused
}

func newDecoder(l *walLog, t *pgtable.Table, from position, out *buffer) *decoder {
	return &decoder{log: l, table: t, from: from, out: out, baseTypes: map[uint32]uint32{}}
}

func (d *decoder) keepalive(lsn pglogrepl.LSN) {
	if d.commit == 0 {
		d.out.advance(lsn)
	}
}

func (d *decoder) message(ctx context.Context, x pglogrepl.XLogData) (err error) {
	defer func() {
		if r := recover(); r != nil { // pglogrepl does not check lengths
			err = fmt.Errorf("invalid message at LSN %s: %v", x.WALStart, r)
		}
	}()
	if pglogrepl.MessageType(x.WALData[0]) == pglogrepl.MessageTypeInsert {
		return d.insert(ctx, x)
	}
	if pglogrepl.MessageType(x.WALData[0]) == pglogrepl.MessageTypeStreamAbort {
		return nil // PostgreSQL 18 can send one although nothing was streamed
	}
	msg, err := pglogrepl.Parse(x.WALData)
	if err != nil {
		return fmt.Errorf("message %q at LSN %s: %w", x.WALData[0], x.WALStart, err)
	}
	switch msg := msg.(type) {
	case *pglogrepl.BeginMessage:
		if err := d.gate.await(ctx, d.log, msg.Xid); err != nil {
			return err
		}
		d.commit, d.last = msg.FinalLSN, position{origin: d.from.origin, lsn: msg.FinalLSN}.encode()
		d.xid, d.committedAt = msg.Xid, msg.CommitTime
		d.out.behind.Store(x.ServerTime.Sub(msg.CommitTime) > behindAfter)
	case *pglogrepl.CommitMessage:
		d.commit = 0
		d.out.advance(msg.TransactionEndLSN)
	case *pglogrepl.TypeMessage: // names the base type; an empty namespace is pg_catalog
		if base, ok := pgtype.NewMap().TypeForName(msg.Name); ok && msg.Namespace == "" {
			d.baseTypes[msg.DataType] = base.OID
		}
	case *pglogrepl.RelationMessage:
		if msg.RelationID == d.table.OID {
			return d.relation(msg)
		}
	}
	return nil
}

func (d *decoder) relation(msg *pglogrepl.RelationMessage) error {
	columns := make([]column, len(msg.Columns))
	for i, c := range msg.Columns {
		columns[i] = column{c.Name, cmp.Or(d.baseTypes[c.DataType], c.DataType)}
	}
	m, err := d.log.newMapper(d.table, columns)
	if err != nil {
		return err
	}
	previous := d.table.Mapping
	if d.mapper != nil {
		previous = d.mapper.Log
	}
	if !slices.Equal(columnNames(m.Log), columnNames(previous)) {
		d.log.options.Logger.Warn("the outbox table's mapped columns differ at this point in the WAL",
			"lsn", d.commit.String(), "expected", columnNames(previous), "found", columnNames(m.Log))
	}
	d.mapper = m
	return nil
}

func (d *decoder) insert(ctx context.Context, x pglogrepl.XLogData) error {
	// InsertMessage.Decode would allocate for every column. The header is 'I', the relation and 'N'.
	const header = 6
	if binary.BigEndian.Uint32(x.WALData[1:]) != d.table.OID {
		return nil
	}
	if d.commit == 0 || d.mapper == nil {
		return errors.New("an insert arrived before its transaction or table description")
	}
	if d.last.Ordinal++; d.commit == d.from.lsn && d.last.Ordinal <= d.from.ordinal {
		return nil
	}
	var err error
	if d.row, err = appendColumns(d.row[:0], x.WALData[header:]); err != nil {
		return fmt.Errorf("insert at LSN %s: %w", x.WALStart, err)
	}
	e, err := d.mapper.event(ctx, d.row, d.committedAt, x.ServerTime)
	if e == nil {
		return err
	}
	if d.mapper.largeObjects {
		if err := d.objects.check(ctx, d.log, d.xid, e); err != nil {
			return err
		}
	}
	written, err := d.mapper.written(ctx, e, d.row, d.committedAt)
	if err != nil {
		return err
	}
	sent := cdc.SentTimeOf(string(d.mapper.sentAt.raw(d.row)), d.committedAt)
	return d.out.add(ctx, cdc.Change{Event: e, After: d.last, Sent: sent, Written: written}, d.commit)
}

var errTruncated = errors.New("the row is truncated")

// appendColumns appends the values of pgoutput's TupleData without copying them. NULL is nil.
func appendColumns(row [][]byte, tuple []byte) ([][]byte, error) {
	if len(tuple) < 2 {
		return nil, errTruncated
	}
	n, rest := int(binary.BigEndian.Uint16(tuple)), tuple[2:]
	for i := range n {
		switch {
		case len(rest) == 0:
			return nil, errTruncated
		case rest[0] == pglogrepl.TupleDataTypeNull:
			row, rest = append(row, nil), rest[1:]
		case rest[0] != pglogrepl.TupleDataTypeText:
			return nil, fmt.Errorf("the value of column %d is missing", i+1)
		case len(rest) < 5 || uint64(len(rest)-5) < uint64(binary.BigEndian.Uint32(rest[1:])):
			return nil, errTruncated
		default:
			end := 5 + int(binary.BigEndian.Uint32(rest[1:]))
			row, rest = append(row, rest[5:end:end]), rest[end:]
		}
	}
	return row, nil
}
