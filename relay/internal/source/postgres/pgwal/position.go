package pgwal

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pglogrepl"

	"github.com/postrider/postrider/relay/internal/source/cdc"
)

// origin identifies the sequence of changes in which an LSN has meaning.
type origin struct {
	server string // system identifier and timeline
	// publication is the version of the publication and of the table's membership. The server silently omits
	// what was inserted while either was different, even if it has been changed back since.
	publication string
}

// position precedes the transactions whose commit record starts at or after lsn, except for the first ordinal
// inserts of the one that commits exactly there. It is stored as "LSN server publication".
type position struct {
	origin
	lsn     pglogrepl.LSN
	ordinal int64
}

func (p position) encode() cdc.Position {
	text := appendHex(append(appendHex(make([]byte, 0, 128), uint32(p.lsn>>32)), '/'), uint32(p.lsn))
	text = append(append(append(append(text, ' '), p.server...), ' '), p.publication...)
	return cdc.Position{Log: string(text), Ordinal: p.ordinal}
}

// appendHex is fmt's %X, which is too slow to call for every transaction.
func appendHex(text []byte, n uint32) []byte {
	if n >= 16 {
		text = appendHex(text, n/16)
	}
	return append(text, "0123456789ABCDEF"[n%16])
}

func parsePosition(p cdc.Position) (position, error) {
	if parts := strings.Split(p.Log, " "); len(parts) == 3 && p.Ordinal >= 0 {
		if lsn, err := pglogrepl.ParseLSN(parts[0]); err == nil {
			return position{origin{parts[1], parts[2]}, lsn, p.Ordinal}, nil
		}
	}
	return position{}, fmt.Errorf("%w: %q is not a PostgreSQL position", cdc.ErrPositionLost, p.Log)
}

// end returns an LSN that follows every commit so far, asynchronous ones included. Only flushed WAL is streamed;
// taking a transaction id adds a commit record, which makes the server flush soon.
func (l *walLog) end(ctx context.Context) (lsn pglogrepl.LSN, err error) {
	err = l.query(ctx, `SELECT lsn::text, CASE WHEN lsn > pg_current_wal_flush_lsn() THEN pg_current_xact_id()::text END
		FROM pg_current_wal_insert_lsn() lsn`, nil, &lsn, nil)
	if err != nil {
		return 0, explainRevoked(fmt.Errorf("read the end of the WAL: %w", err))
	}
	return lsn, nil
}

// Barrier returns a test for positions that are past everything committed so far.
func (l *walLog) Barrier(ctx context.Context) (passed func(cdc.Position) bool, err error) {
	end, err := l.end(ctx)
	if err != nil {
		return nil, err
	}
	s, err := l.state(ctx, l.name)
	if err != nil {
		return nil, err
	}
	if err := s.checkComplete(); err != nil {
		return nil, err
	}
	table, err := l.layout(ctx, s.tableOID)
	if err != nil {
		return nil, err
	}
	return func(at cdc.Position) bool {
		p, err := parsePosition(at)
		return err == nil && p.origin == s.origin && p.lsn >= end && at.Table == table.String()
	}, nil
}
