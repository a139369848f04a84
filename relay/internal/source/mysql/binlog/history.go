package binlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/postrider/postrider/relay/internal/source/cdc"
)

// status returns the end of the log, and whether the server's filters include the table's database.
func (l *log) status(ctx context.Context) (end coordinate, included bool, err error) {
	rows, err := l.query(ctx, "SHOW MASTER STATUS")
	if code(err) == gomysql.ER_PARSE_ERROR { // removed in MySQL 8.4
		rows, err = l.query(ctx, "SHOW BINARY LOG STATUS")
	}
	if err != nil {
		return end, false, fmt.Errorf("read the binlog status: %w", err)
	}
	if len(rows) == 0 {
		return end, false, errors.New("read the binlog status: log_bin is OFF")
	}
	row := rows[0]
	listed := func(list string) bool { return strings.Contains(","+list+",", ","+l.table.Schema+",") }
	end.file = row[0]
	end.offset, err = strconv.ParseInt(row[1], 10, 64)
	return end, listed(row[2]) || row[2] == "" && !listed(row[3]), err
}

// files returns the end of each binlog file, oldest first.
func (l *log) files(ctx context.Context) ([]coordinate, error) {
	rows, err := l.query(ctx, "SHOW BINARY LOGS")
	if err != nil {
		return nil, fmt.Errorf("list binlog files: %w", err)
	}
	if len(rows) == 0 {
		return nil, errors.New("the server lists no binlog files")
	}
	files := make([]coordinate, len(rows))
	for i, row := range rows {
		files[i].file = row[0]
		if files[i].offset, err = strconv.ParseInt(row[1], 10, 64); err != nil {
			return nil, fmt.Errorf("list binlog files: %w", err)
		}
	}
	return files, nil
}

var errNoSuchOffset = errors.New("no binlog event starts at that offset")

// gtids evaluates an expression that yields a GTID set.
func (l *log) gtids(ctx context.Context, expression string, args ...any) (p position, err error) {
	var set *string
	if err := l.table.DB.QueryRowContext(ctx, "SELECT @@GLOBAL.server_id, "+expression, args...).Scan(&p.server, &set); err != nil {
		return p, fmt.Errorf("read the server's GTIDs: %w", err)
	}
	if set == nil {
		return p, errNoSuchOffset
	}
	p.done, err = gomysql.ParseGTIDSet(l.flavor, strings.ReplaceAll(*set, "\n", ""))
	return p, err
}

// gtidsAt is for MariaDB only. The server scans the file up to the offset.
func (l *log) gtidsAt(ctx context.Context, at coordinate) (position, error) {
	p, err := l.gtids(ctx, "BINLOG_GTID_POS(?, ?)", at.file, at.offset)
	if errors.Is(err, errNoSuchOffset) && at.offset > firstOffset {
		p, err = l.scanGTIDs(ctx, at)
	}
	p.at = at
	return p, err
}

// scanGTIDs does the work of BINLOG_GTID_POS, which also returns NULL if it meets an event above max_allowed_packet.
// Updating a row of half that size, in any table, logs such an event.
func (l *log) scanGTIDs(ctx context.Context, at coordinate) (p position, err error) {
	files, err := l.files(ctx)
	if err != nil {
		return p, err
	}
	if !slices.ContainsFunc(files, func(end coordinate) bool { return end.file == at.file && !end.before(at) }) {
		return p, errNoSuchOffset
	}
	start := coordinate{at.file, firstOffset}
	if p, err = l.gtidsAt(ctx, start); err != nil {
		return p, err
	}
	d, err := l.dumpAt(ctx, start, readTimeout)
	if err != nil {
		return p, err
	}
	defer d.close()
	for d.at.before(at) {
		e, err := d.next(ctx)
		if err != nil {
			return p, err
		}
		if begin, ok := e.Event.(*replication.MariadbGTIDEvent); ok {
			if err := p.done.Update(begin.GTID.String()); err != nil {
				return p, err
			}
		}
	}
	if d.at != at {
		return p, errNoSuchOffset
	}
	return p, nil
}

func (l *log) executed(ctx context.Context) (position, error) {
	if l.table.MariaDB {
		return l.gtids(ctx, "@@GLOBAL.gtid_binlog_pos")
	}
	return l.gtids(ctx, "@@GLOBAL.gtid_executed")
}

// locate checks that the server has executed everything up to p and still has everything after it.
func (l *log) locate(ctx context.Context, p position) (end position, files []coordinate, err error) {
	if end, err = l.executed(ctx); err != nil {
		return end, nil, err
	}
	known := end.done.Contain(p.done)
	for gtid := range p.partial {
		set, err := gomysql.ParseGTIDSet(l.flavor, gtid)
		known = known && err == nil && end.done.Contain(set)
	}
	if !known {
		return end, nil, lost("the relay has read %q, but the server has only %q: it is unrelated, restored, or was promoted while behind", p.format(l.flavor), end.done)
	}
	if files, err = l.files(ctx); err != nil {
		return end, nil, err
	}
	var purged position
	if l.table.MariaDB {
		purged, err = l.gtidsAt(ctx, coordinate{files[0].file, firstOffset})
	} else {
		purged, err = l.gtids(ctx, "@@GLOBAL.gtid_purged")
	}
	if err == nil && !p.done.Contain(purged.done) {
		err = lost("the server has purged %q, but the relay has read only %q; the oldest file is %s", purged.done, p.done, files[0].file)
	}
	return end, files, err
}

// checkIdentity tells apart MariaDB servers with the same server_id, whose GTIDs look alike.
func (l *log) checkIdentity(ctx context.Context, p position, server string, oldest coordinate) error {
	if !l.table.MariaDB || p.server != server || p.at.before(coordinate{file: oldest.file}) {
		return nil
	}
	there, err := l.gtidsAt(ctx, p.at)
	if err != nil && !errors.Is(err, errNoSuchOffset) {
		return err
	}
	if err == nil {
		// One domain is enough: after a failover, the others may be interleaved differently.
		for gtid := range strings.SplitSeq(there.done.String(), ",") {
			if slices.Contains(strings.Split(p.done.String(), ","), gtid) {
				return nil
			}
		}
	}
	return lost("%q is not at %s: the binlog was reset, or this is another server with server_id %s", p.done, p.at, server)
}

// checkHistory finds what a reader would when it resumes on another MariaDB server, whose GTIDs compare by sequence number alone.
func (l *log) checkHistory(ctx context.Context, p position, server string) error {
	if !l.table.MariaDB || p.server == server {
		return nil
	}
	d, err := l.dumpAfter(ctx, p.done)
	if denied(err) { // this user only looks
		return nil
	} else if err != nil {
		return err
	}
	d.close()
	return nil
}

// Lag counts the whole log if the position has no offset on this server.
func (l *log) Lag(ctx context.Context, at cdc.Position) (cdc.Lag, error) {
	p, err := parsePosition(l.flavor, at)
	if err != nil {
		return cdc.Lag{}, err
	}
	end, files, err := l.locate(ctx, p)
	if err == nil {
		err = l.checkHistory(ctx, p, end.server)
	}
	lag := cdc.Lag{Promoted: p.server != end.server}
	if err == nil {
		lag.Foreign, err = l.followsAnother(ctx, p.table)
	}
	if err != nil || p.done.Contain(end.done) {
		return lag, err
	}
	var behind int64
	for _, f := range files {
		behind += f.offset
		if p.server == end.server && f.file == p.at.file {
			behind = max(0, f.offset-p.at.offset)
		}
	}
	lag.BehindBytes, lag.RetainedBytes, lag.Obstacle = behind, behind, l.obstacle(ctx)
	return lag, nil
}

// followsAnother reports whether the table that a position follows exists beside the configured one.
func (l *log) followsAnother(ctx context.Context, s tableState) (bool, error) {
	if s.current == l.name || s.current == (tableName{}) {
		return false, nil
	}
	rows, err := l.query(ctx, "SELECT 1 FROM information_schema.tables WHERE table_schema = ? AND table_name = ?", s.current.schema, s.current.table)
	return len(rows) > 0, err
}

// Barrier returns a test of whether a position has reached the current end of the log.
func (l *log) Barrier(ctx context.Context) (passed func(cdc.Position) bool, err error) {
	// The offset also covers commits that are visible but not yet in MySQL's gtid_executed.
	at, _, err := l.status(ctx)
	if err != nil {
		return nil, err
	}
	end, err := l.executed(ctx)
	if err != nil {
		return nil, err
	}
	return func(from cdc.Position) bool {
		p, err := parsePosition(l.flavor, from)
		return err == nil && p.done.Contain(end.done) && (l.table.MariaDB || p.server != end.server || !p.at.before(at))
	}, nil
}

// Waiting implements cdc.Log. The binlog has no slot to wait for.
func (*log) Waiting(context.Context) (*cdc.Wait, error) { return nil, nil }

// Retained implements cdc.Log. The server keeps no position for a reader.
func (*log) Retained(context.Context, *cdc.Position, *cdc.Position) (*cdc.Position, error) {
	return nil, nil
}
