package logrelay

import (
	"context"
	"errors"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
)

const (
	// unsentSearchLimit bounds the search of a table in which every row has a sent time.
	unsentSearchLimit = 5 * time.Second
	sentWarningPause  = time.Minute
)

// sentRows decides about rows that are inserted with a sent time. Polling skips them all. But some applications write
// the current time to that column in every row, and skipping their rows would lose every event. So a current time
// counts only if the table is known to have rows without one.
type sentRows struct {
	searched, hasUnsent bool
	warnedAt            time.Time
}

// isSent must see the changes in the order of the log.
func (s *session) isSent(ctx context.Context, c cdc.Change) (bool, error) {
	rows := &s.sentRows
	if c.Sent == cdc.SentUnset {
		rows.hasUnsent = true
		return false, nil
	}
	if c.Sent == cdc.SentCurrent && !rows.hasUnsent && !rows.searched {
		found, err := s.findUnsent(ctx)
		if err != nil {
			return false, err
		}
		rows.searched, rows.hasUnsent = true, found
	}
	sent := c.Sent == cdc.SentEarlier || rows.hasUnsent
	if time.Since(rows.warnedAt) < sentWarningPause {
		return sent, nil
	}
	rows.warnedAt = time.Now()
	message := "publishing rows that were inserted with sent_at set, because no row lacks it; polling would skip them"
	if sent {
		message = "skipping rows that were inserted with sent_at set"
	}
	s.o.Logger.Warn(message, "event_id", c.Event.ID, "hint", "if the column does not mean that an event was published, remove it from outbox.columns")
	return sent, nil
}

var errFound = errors.New("found an unsent row")

func (s *session) findUnsent(ctx context.Context) (bool, error) {
	search, cancel := context.WithTimeout(ctx, unsentSearchLimit)
	defer cancel()
	switch err := s.o.Log.PreviewSnapshot(search, func(*event.Event) error { return errFound }); {
	case errors.Is(err, errFound):
		return true, nil
	case search.Err() != nil, OperatorError(err) != nil: // A relay needs no SELECT privilege once it has a position.
		return false, ctx.Err()
	default:
		return false, err
	}
}
