package postgres

import (
	"context"
)

// lowEnd is an id below which nothing is new. Only what a relay has saved may lie at a gap, and far below.
func (s *Store) lowEnd(ctx context.Context) int64 {
	s.started.Lock()
	running := s.beginning
	s.started.Unlock()
	if running {
		return s.engine.oldest()
	}
	if !s.layout.own {
		return 0
	}
	cursor, err := newKeeper(s).savedCursor(ctx)
	if err != nil {
		return 0
	}
	return cursor + 1
}
