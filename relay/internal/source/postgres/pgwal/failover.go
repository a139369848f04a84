package pgwal

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/task"
)

// onTimeline returns a position from before a promotion as one of the server's current timeline. It is lost if the
// old primary had written anything before it that the new one never received.
func (l *walLog) onTimeline(ctx context.Context, s *state, p position) (position, error) {
	system, from := splitServer(p.server)
	current, to := splitServer(s.server)
	if p.server == s.server || system != current {
		return p, nil
	}
	switches, err := l.history(ctx, to)
	if err != nil {
		return p, err
	}
	switch end, ancestor := switches[from]; {
	case !ancestor:
		return p, lost(p, "the server is on timeline %d, which does not descend from the relay's timeline %d; it may be a former primary", to, from)
	case p.lsn > end || p.lsn == end && p.ordinal > 0:
		return p, lost(p, "the server was promoted or restored at LSN %s, so Kafka may have events that it lacks", end)
	case !s.slotExists:
		return p, lost(p, "the server was promoted without a copy of replication slot %s, which needs PostgreSQL 17 and sync_replication_slots", s.slot)
	}
	p.server = s.server
	return p, nil
}

func splitServer(server string) (system string, timeline int32) {
	system, digits, _ := strings.Cut(server, ".")
	n, _ := strconv.ParseInt(digits, 16, 32) // 0 is on no timeline
	return system, int32(n)
}

// history returns where each ancestor of a timeline was left.
func (l *walLog) history(ctx context.Context, timeline int32) (map[int32]pglogrepl.LSN, error) {
	if timeline <= 1 {
		return nil, nil
	}
	if known, ok := l.histories.Load(timeline); ok {
		return known.(map[int32]pglogrepl.LSN), nil
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	c, err := l.connect(ctx, watchTimeouts)
	if err != nil {
		return nil, err
	}
	defer c.close()
	file, err := pglogrepl.TimelineHistory(ctx, c.conn, timeline)
	if db.SQLState(err) == codeUndefinedFile { // as in a restored backup
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("read the history of timeline %d: %w", timeline, err)
	}
	switches := map[int32]pglogrepl.LSN{}
	for line := range strings.Lines(string(file.Content)) {
		var parent int32
		var end string
		if _, err := fmt.Sscan(line, &parent, &end); err == nil {
			switches[parent], _ = pglogrepl.ParseLSN(end) // 0 precedes every position
		}
	}
	l.histories.Store(timeline, switches)
	return switches, nil
}

// verify is checkOrigin for a position that may be from before a promotion.
func (l *walLog) verify(ctx context.Context, s *state, p position) error {
	p, err := l.onTimeline(ctx, s, p)
	if err != nil {
		return err
	}
	return s.checkOrigin(p)
}

func (c *session) hasFailoverSlots() bool {
	var major int
	_, _ = fmt.Sscanf(c.conn.ParameterStatus("server_version"), "%d", &major)
	return major >= 17
}

// enableFailover has standbys copy a slot that was created without that option.
func (l *walLog) enableFailover(ctx context.Context, c *session) error {
	s, err := l.state(ctx, l.name)
	switch {
	case err != nil || s.failover != "false":
		return err
	case s.holder != 0: // the command would wait for it
		return &pgconn.PgError{Severity: "ERROR", Code: codeInUse, Message: "replication slot " + l.name + " is in use"}
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	if err := c.conn.Exec(ctx, "ALTER_REPLICATION_SLOT "+l.name+" (FAILOVER true)").Close(); err != nil {
		return fmt.Errorf("enable failover for replication slot %s: %w", l.name, err)
	}
	l.options.Logger.Info("replication slot converted to a failover slot", "slot", l.name)
	return nil
}

// commitGate holds back transactions that wait for a synchronous standby. Their commit is in the WAL already, but they
// count as running until the standby has it.
type commitGate struct {
	enabled atomic.Bool
	next    uint32   // of the latest snapshot: later transactions had not ended
	running []uint32 // earlier ones that had not
	takenAt time.Time
}

func (g *commitGate) ended(xid uint32) bool {
	const beforeWraparound = time.Hour
	return time.Since(g.takenAt) < beforeWraparound && int32(xid-g.next) < 0 && !slices.Contains(g.running, xid)
}

func (g *commitGate) await(ctx context.Context, l *walLog, xid uint32) error {
	for pause := time.Duration(0); g.enabled.Load() && !g.ended(xid); pause = min(2*pause+200*time.Microsecond, 100*time.Millisecond) {
		if !task.Sleep(ctx, pause) {
			return ctx.Err()
		}
		err := l.query(ctx, `SELECT pg_snapshot_xmax(s)::text::int8 % 4294967296, ARRAY(SELECT x::text::int8 % 4294967296 FROM pg_snapshot_xip(s) x)
			FROM pg_current_snapshot() s`, nil, &g.next, &g.running)
		if err != nil {
			return fmt.Errorf("check that a commit has reached the standby: %w", err)
		}
		g.takenAt = time.Now()
	}
	return nil
}
