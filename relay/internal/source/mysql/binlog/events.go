package binlog

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
	"github.com/klauspost/compress/zstd"
)

// headBytes is how much of a long event is kept, unless it holds outbox rows. Other tables can write gigabytes.
const headBytes = 256 << 10

// dump is one replication connection.
type dump struct {
	id     uint32
	at     coordinate // the end of the last event
	socket socket
	packet packet
	parser *replication.BinlogParser

	checksums bool
	event     eventReader // the last one on the connection
	inner     eventReader // the last one in the compressed transaction that is being read, if any
	zstd      *zstd.Decoder
}

func newParser(flavor string) *replication.BinlogParser {
	p := replication.NewBinlogParser()
	p.SetFlavor(flavor)
	p.SetParseTime(true)
	p.SetRenderJSONAsMySQLText(true)
	p.SetRowsEventDecodeFunc(deferRows)
	return p
}

// deferRows leaves the row images encoded, in place of the rows. Only committed outbox inserts are decoded.
func deferRows(e *replication.RowsEvent, data []byte) error {
	n, err := e.DecodeHeader(data)
	e.Rows = [][]any{{data[n:]}}
	return err
}

func rowImages(e *replication.RowsEvent) []byte { return e.Rows[0][0].([]byte) }

func (d *dump) close() {
	_ = d.socket.raw.Close()
	if d.zstd != nil {
		d.zstd.Close()
	}
}

var errChecksum = errors.New("an event has a wrong checksum")

// eventReader reads the body of an event, without its checksum.
type eventReader struct {
	from     io.Reader
	left     int64
	sum      uint32
	checksum bool // one follows, and has not been verified
}

// start reads the header of the next event.
func (e *eventReader) start(from io.Reader, checksum bool) (header [replication.EventHeaderSize]byte, err error) {
	if _, err := io.ReadFull(from, header[:]); err != nil {
		return header, err
	}
	*e = eventReader{from, int64(littleEndian.Uint32(header[9:])) - int64(len(header)), crc32.ChecksumIEEE(header[:]), checksum}
	if replication.EventType(header[4]) == replication.FORMAT_DESCRIPTION_EVENT { // it says itself whether it has one
		e.checksum = false
	}
	if e.checksum {
		e.left -= replication.BinlogChecksumLength
	}
	if e.left < 0 {
		return header, errors.New("an event is shorter than its header")
	}
	return header, nil
}

func (e *eventReader) Read(p []byte) (int, error) {
	if e.left == 0 {
		return 0, io.EOF
	}
	n, err := e.from.Read(p[:min(int64(len(p)), e.left)])
	if e.left, e.sum = e.left-int64(n), crc32.Update(e.sum, crc32.IEEETable, p[:n]); err == io.EOF && e.left > 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// read appends the next n bytes, and verifies the checksum if they are the last.
func (e *eventReader) read(to []byte, n int64) ([]byte, error) {
	for n > 0 { // the buffer grows with what arrives, not with what a header claims
		part := int(min(n, int64(max(headBytes, len(to)))))
		to, n = slices.Grow(to, part)[:len(to)+part], n-int64(part)
		if _, err := io.ReadFull(e, to[len(to)-part:]); err != nil {
			return to, err
		}
	}
	if e.left > 0 {
		return to, nil
	}
	return to, e.finish()
}

// finish skips the rest of the event and verifies its checksum.
func (e *eventReader) finish() error {
	if e.left > 0 {
		if _, err := io.Copy(io.Discard, e); err != nil {
			return err
		}
	}
	if !e.checksum {
		return nil
	}
	e.checksum = false
	var sum [replication.BinlogChecksumLength]byte
	if _, err := io.ReadFull(e.from, sum[:]); err != nil {
		return err
	}
	if littleEndian.Uint32(sum[:]) != e.sum {
		return errChecksum
	}
	return nil
}

// next returns the next event, cut to headBytes if it holds rows or a statement.
func (d *dump) next(ctx context.Context) (*replication.BinlogEvent, error) {
	d.socket.ctx = ctx
	e, err := d.read()
	if err != nil {
		return nil, d.explain(err)
	}
	if kind := e.Header.EventType; kind == replication.HEARTBEAT_EVENT || kind == replication.HEARTBEAT_LOG_EVENT_V2 || kind == replication.XID_EVENT {
		d.socket.timeout = min(d.socket.timeout, streamTimeout)
	}
	switch body := e.Event.(type) {
	case *replication.RotateEvent:
		d.at = coordinate{string(body.NextLogName), int64(body.Position)}
	case *replication.FormatDescriptionEvent: // the parser keeps body, and gets all events without their checksums
		d.checksums, body.ChecksumAlgorithm = body.ChecksumAlgorithm == replication.BINLOG_CHECKSUM_ALG_CRC32, replication.BINLOG_CHECKSUM_ALG_OFF
	}
	return e, nil
}

func (d *dump) read() (*replication.BinlogEvent, error) {
	for {
		if d.inner.from != nil {
			if err := d.inner.finish(); err != nil {
				return nil, err
			}
			if header, err := d.inner.start(d.inner.from, false); err == nil {
				return d.parse(header[:], &d.inner)
			} else if err != io.EOF { //nolint:errorlint // io.ReadFull returns it as it is
				return nil, err
			}
			d.inner.from = nil
		}
		if err := d.nextPacket(); err != nil {
			return nil, err
		}
		header, err := d.event.start(&d.packet, d.checksums)
		if err != nil {
			return nil, err
		}
		d.at.offset = max(d.at.offset, int64(littleEndian.Uint32(header[13:])))
		if replication.EventType(header[4]) != replication.TRANSACTION_PAYLOAD_EVENT {
			return d.parse(header[:], &d.event)
		}
		if err := d.decompress(); err != nil {
			return nil, err
		}
	}
}

// nextPacket moves to the start of the next event on the connection.
func (d *dump) nextPacket() error {
	if err := d.event.finish(); err != nil {
		return err
	}
	if err := d.packet.next(); err != nil {
		return err
	}
	var kind [1]byte
	if _, err := io.ReadFull(&d.packet, kind[:]); err != nil || kind[0] == gomysql.OK_HEADER {
		return err
	}
	text, err := io.ReadAll(io.LimitReader(&d.packet, headBytes))
	if err != nil {
		return err
	}
	const message = len("..#HY000") // after the number and the SQLSTATE
	if kind[0] != gomysql.ERR_HEADER || len(text) < message {
		return errors.New("the server ended the stream")
	}
	return &gomysql.MyError{Code: littleEndian.Uint16(text), State: string(text[3:message]), Message: string(text[message:])}
}

func (d *dump) parse(header []byte, body *eventReader) (e *replication.BinlogEvent, err error) {
	size := body.left
	switch kind := replication.EventType(header[4]); kind {
	case replication.FORMAT_DESCRIPTION_EVENT, replication.PREVIOUS_GTIDS_EVENT, replication.MARIADB_GTID_LIST_EVENT,
		replication.TABLE_MAP_EVENT, replication.MARIADB_QUERY_COMPRESSED_EVENT: // their heads cannot be parsed alone
	default:
		size = min(size, headBytes)
	}
	raw, err := body.read(append(make([]byte, 0, len(header)+int(min(size, headBytes))), header...), size)
	if err != nil {
		return nil, err
	}
	// begin needs the size as logged.
	logged := littleEndian.Uint32(raw[9:])
	littleEndian.PutUint32(raw[9:], uint32(len(raw)))
	defer func() {
		if recover() != nil || err != nil { // the library checks few lengths, and its errors quote the data
			e, err = nil, undecodable(d.at.String(), fmt.Sprintf("cannot decode a %s", replication.EventType(header[4])))
		}
	}()
	if e, err = d.parser.Parse(raw); err == nil {
		e.Header.EventSize = logged
	}
	return e, err
}

// completeRows reads what next left out of the event that it has just returned.
func (d *dump) completeRows(e *replication.RowsEvent) (err error) {
	body := &d.event
	if d.inner.from != nil {
		body = &d.inner
	}
	if body.left > 0 {
		if e.Rows[0][0], err = body.read(rowImages(e), body.left); err != nil {
			return d.explain(err)
		}
	}
	return nil
}

// decompress starts reading the events inside a compressed transaction. A list of fields precedes them, each with a
// type and a length.
func (d *dump) decompress() (err error) {
	for {
		field, err := d.event.read(nil, 1)
		if err != nil {
			return err
		}
		if field[0] == replication.OTW_PAYLOAD_HEADER_END_MARK {
			break
		}
		if field, err = d.event.read(field, 1); err == nil {
			field, err = d.event.read(field, int64(field[1]))
		}
		if err != nil {
			return err
		}
		if field[0] == replication.OTW_PAYLOAD_COMPRESSION_TYPE_FIELD && gomysql.FixedLengthInt(field[2:]) != replication.ZSTD {
			return undecodable(d.at.String(), "a transaction is compressed with something other than zstd")
		}
	}
	if d.zstd == nil {
		if d.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1)); err != nil {
			return err
		}
	}
	d.inner = eventReader{from: d.zstd}
	return d.zstd.Reset(&d.event)
}

func (d *dump) explain(err error) error {
	switch fatal := code(err) == gomysql.ER_MASTER_FATAL_ERROR_READING_BINLOG; {
	case d.socket.ctx.Err() != nil:
		return d.socket.ctx.Err()
	case strings.Contains(err.Error(), "same server_"):
		return fmt.Errorf("server_id %d is used by another client; the next connection picks a new one: %w", d.id, err)
	case fatal && strings.Contains(err.Error(), "GTID"):
		return lost("%v", err)
	}
	return fmt.Errorf("read the binlog: %w", err)
}
