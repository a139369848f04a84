package store

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/source/cdc"
)

// Work is the first thing that waits for a relay in a table or in the log.
type Work struct {
	What     string        // for people; it changes whenever a relay makes progress
	Age      time.Duration // it has waited no longer than this; 0 if unknown
	Obstacle string        // why no relay can do it, if the database shows that
}

// QueuedWork returns the next event of a table, if there is one that no failed or dead event holds back.
func QueuedWork(ctx context.Context, q Queue) ([]Work, error) {
	row, err := q.SQL().NextDue(ctx)
	if row == nil {
		return nil, err
	}
	w := Work{What: fmt.Sprintf("event %.100q", row.ID), Age: row.Age}
	if row.Age > 0 && row.NextRetryAt.After(row.CreatedAt) {
		w.Age = max(row.Age-row.NextRetryAt.Sub(row.CreatedAt), time.Millisecond)
	}
	return []Work{w}, nil
}

// UnreadLog returns the log after a position, if there is any.
func UnreadLog(at cdc.Position, lag cdc.Lag) []Work {
	if lag.BehindBytes == 0 {
		return nil
	}
	position, _, _ := strings.Cut(at.Log, " ")
	if at.Ordinal > 0 {
		position += fmt.Sprint(" + ", at.Ordinal, " events")
	}
	return []Work{{What: "the log after " + position, Obstacle: lag.Obstacle}}
}

// StartWork returns the first start, if the database is holding it up.
func (r *LogReader) StartWork(ctx context.Context) ([]Work, error) {
	w, err := r.Log.Waiting(ctx)
	if w == nil {
		return nil, err
	}
	return []Work{{What: w.What, Age: w.Age, Obstacle: w.Obstacle}}, nil
}

func (m *marked) Work(ctx context.Context) ([]Work, error) { return QueuedWork(ctx, m.queue) }

// Work goes by the checkpoint alone, so that it also answers when the relay cannot read its state table.
func (l *logOnly) Work(ctx context.Context) ([]Work, error) {
	parked, err := l.marked.Work(ctx)
	if err != nil {
		return nil, err
	}
	s, err := openSource(ctx, l.cfg, nil)
	if err != nil {
		return parked, err
	}
	defer s.Close()
	c, err := s.checkpoint(ctx)
	if err != nil {
		return parked, err
	}
	if c == nil || c.Position == nil {
		start, err := s.StartWork(ctx)
		return append(start, parked...), err
	}
	lag, err := s.Log.Lag(ctx, *c.Position)
	if err != nil {
		return parked, err
	}
	if _, _, err := s.State(ctx); err != nil {
		lag.Obstacle = err.Error()
	}
	unread := UnreadLog(*c.Position, lag)
	for i := range unread {
		unread[i].Age = max(time.Since(c.At), time.Millisecond)
	}
	return append(unread, parked...), nil
}
