package mysql

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/relay"
)

// Doubts lists rows that hold their key, oldest first.
func (s *Store) Doubts(ctx context.Context, limit int) ([]relay.Doubt, error) {
	ctx, cancel := s.bound(ctx)
	defer cancel()
	l := s.layout()
	if l.cols.Status == "" || s.laneless() {
		return nil, nil
	}
	if _, err := s.hasUntimed(ctx, true); err != nil {
		return nil, fmt.Errorf("find failed events without a retry time: %w", err)
	}
	conn, err := s.primary(ctx)
	if err != nil {
		return nil, fmt.Errorf("read blocking events: %w", err)
	}
	defer conn.Close()
	out, err := s.doubts(ctx, conn, relay.StateFailed, l.failedWhere(), limit)
	if err == nil && l.onDead != relay.OnDeadSkip {
		var dead []relay.Doubt
		dead, err = s.doubts(ctx, conn, relay.StateDead, l.deadWhere(), limit)
		out = append(out, dead...)
	}
	if err == nil && l.hasClaims() {
		var claimed []relay.Doubt
		claimed, err = s.doubts(ctx, conn, relay.StateSending, l.claimedWhere(), limit)
		out = append(out, claimed...)
	}
	if err != nil {
		return nil, fmt.Errorf("read blocking events: %w", err)
	}
	slices.SortFunc(out, func(a, b relay.Doubt) int {
		x, _ := l.rowNumber(a.Row)
		y, _ := l.rowNumber(b.Row)
		if x < y {
			return -1
		}
		return 1
	})
	return out[:min(len(out), limit)], nil
}

// primary gives a session on the server that has the marks: what blocks a key and is not told lets its later events pass.
func (s *Store) primary(ctx context.Context) (*sql.Conn, error) {
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	if err := onPrimary(ctx, conn); err != nil {
		_ = conn.Close()
		s.suspect()
		return nil, err
	}
	return conn, nil
}

func (s *Store) doubts(ctx context.Context, q querier, state relay.State, where string, limit int) ([]relay.Doubt, error) {
	l := s.layout()
	next := col(l.cols.NextRetryAt)
	if state != relay.StateSending {
		where += " AND " + l.key + " IS NOT NULL"
	}
	rows, err := q.QueryContext(ctx, fmt.Sprintf(
		"SELECT %[1]s, %[2]s, COALESCE(GREATEST(TIMESTAMPDIFF(MICROSECOND, NOW(6), %[3]s), 0), 0) FROM %[4]s%[5]s WHERE %[6]s%[8]s ORDER BY %[1]s LIMIT %[7]d",
		col(l.cols.ID), l.key, next, l.table, l.plan.statusIndex, where, limit, s.inLanes()))
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var out []relay.Doubt
	for rows.Next() {
		var id string
		var key sql.NullString
		var micros int64
		d := relay.Doubt{State: state}
		if err := rows.Scan(&id, &key, &micros); err != nil {
			return nil, err
		}
		d.Row, d.Key, d.Keyless = relay.RowID(id), key.String, !key.Valid
		if state == relay.StateFailed {
			d.DueIn = time.Duration(micros) * time.Microsecond
		}
		out = append(out, d)
	}
	return out, rows.Err()
}

// StillBlocking returns those of rows that are FAILED, claimed, or DEAD and not discarded.
func (s *Store) StillBlocking(ctx context.Context, rows []relay.RowID) ([]relay.RowID, error) {
	if len(rows) == 0 {
		return nil, nil
	}
	ctx, cancel := s.bound(ctx)
	defer cancel()
	l := s.layout()
	numbers := make([]uint64, len(rows))
	for i, row := range rows {
		n, err := l.rowNumber(row)
		if err != nil {
			return nil, fmt.Errorf("check blocked rows: %w", err)
		}
		numbers[i] = n
	}
	where := l.blockingWhere() + " OR " + l.claimedWhere()
	if l.cols.Status == "" {
		where = "TRUE"
	}
	conn, err := s.primary(ctx)
	if err != nil {
		return nil, fmt.Errorf("check blocked rows: %w", err)
	}
	defer conn.Close()
	found, err := conn.QueryContext(ctx, fmt.Sprintf("SELECT %[1]s FROM %[2]s WHERE %[1]s IN (%[3]s) AND (%[4]s)",
		col(l.cols.ID), l.table, l.list(numbers), where))
	if err != nil {
		return nil, fmt.Errorf("check blocked rows: %w", err)
	}
	defer found.Close()
	held := s.parked.Snapshot()
	var out []relay.RowID
	for found.Next() {
		var id string
		if err := found.Scan(&id); err != nil {
			return nil, fmt.Errorf("check blocked rows: %w", err)
		}
		n, err := l.rowNumber(relay.RowID(id))
		if err != nil {
			return nil, fmt.Errorf("check blocked rows: %w", err)
		}
		if _, parked := held[n]; parked || l.cols.Status != "" {
			out = append(out, relay.RowID(id))
		}
	}
	return out, found.Err()
}
