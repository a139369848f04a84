package mysql

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/source/table/scan"
)

// untimed remembers whether the table has FAILED rows without next_retry_at, which are due at once. An index on that
// column alone cannot tell them from the sent history, so retries are read by status while there are any.
type untimed struct {
	mu    sync.Mutex
	found bool
	next  time.Time
}

// hasUntimed checks for such rows within a small share of the time; force checks now.
func (s *tableDriver) hasUntimed(ctx context.Context, force bool) (bool, error) {
	l, u, began := s.layout(), &s.untimed, time.Now()
	if l.plan.untimed == "" {
		return false, nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if !force && began.Before(u.next) {
		return u.found, nil
	}
	query := fmt.Sprintf("SELECT EXISTS (SELECT 1 FROM %s%s WHERE %s)", l.table, l.plan.statusIndex, l.plan.untimed)
	if err := s.db.QueryRowContext(ctx, query).Scan(&u.found); err != nil {
		return false, err
	}
	u.next = time.Now().Add(scan.Pause(time.Since(began)))
	return u.found, nil
}
