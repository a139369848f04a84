package parked

import (
	"bytes"
	"compress/zlib"
	"context"
	"database/sql"
	"encoding/binary"
	"fmt"

	"github.com/postrider/postrider/relay/internal/event"
)

// fit returns a row that the server accepts. Text grows when it is converted to UTF-8, so a payload can exceed the limit
// under which it was written. The payload is then parked compressed, because this may be its only copy.
func (t *Table) fit(ctx context.Context, tx *sql.Tx, row event.EventRow) (event.EventRow, error) {
	var limit int64
	if err := tx.QueryRowContext(ctx, t.dialect.Parking().MaxRowBytes).Scan(&limit); err != nil {
		return row, fmt.Errorf("read max_allowed_packet: %w", err)
	}
	size := row.Size() + int64(len(row.LastError))
	if size <= limit || len(row.Payload) == 0 {
		return row, nil
	}
	// The relay never publishes a malformed row. It reports it and makes it dead, like any other that it cannot send.
	row.Malformed = fmt.Errorf("the event has %d bytes, more than max_allowed_packet (%d), so its payload is parked compressed; "+
		"discard it, or see docs/runbook.md#oversize-parked-events", size, limit)
	row.Payload = compress(row.Payload)
	return row, nil
}

// compress writes the format of MySQL's COMPRESS function.
func compress(data []byte) []byte {
	out := bytes.NewBuffer(binary.LittleEndian.AppendUint32(nil, uint32(len(data))))
	w := zlib.NewWriter(out)
	_, _ = w.Write(data) // a buffer does not fail
	_ = w.Close()
	return out.Bytes()
}

// execPrepared sends the arguments as they are. Escaping them into the statement can double their size.
func execPrepared(ctx context.Context, tx *sql.Tx, query string, args []any) error {
	statement, err := tx.PrepareContext(ctx, query)
	if err != nil {
		return err
	}
	defer func() { _ = statement.Close() }()
	_, err = statement.ExecContext(ctx, args...)
	return err
}
