package logrelay

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/postrider/postrider/relay/internal/event/schedule"
	"github.com/postrider/postrider/relay/internal/source/cdc"
)

// Bookmark is the database's own record of the log position, which the leader writes from time to time. It goes
// wherever the data goes, so it is the position to continue from when the one in Kafka is gone or is another server's.
// Its JSON form is permanent.
//
// Each checkpoint names the Stamp of the latest bookmark. A database with an older one is a copy or was restored, even
// if its log has since grown past the checkpoint's position.
type Bookmark struct {
	Outbox   string        `json:"outbox"` // outbox.name, whose control topic has the exact position
	Stamp    int64         `json:"stamp"`  // grows with each write
	Position *cdc.Position `json:"position"`
	Since    time.Time     `json:"since,omitzero"` // of the first bookmark
	// Restarted is when the log was last read from a new position. Every older row was published, parked or skipped then.
	Restarted time.Time `json:"restarted,omitzero"`
	// Through is the creation time of the newest event that has been read, or the time when nothing was left to read.
	Through time.Time `json:"through,omitzero"`
	// Read is a time before which the log has no unread commit. Scheduled events wait until it has passed their time.
	Read time.Time `json:"read,omitzero"`
}

const (
	bookmarkAfterEvents = 10 * time.Second
	bookmarkWhileDue    = 2 * time.Second // A reader that keeps up writes one for each end of the log that it passes.
	bookmarkWhileIdle   = time.Minute
	bookmarkTimeout     = 2 * time.Second
)

// ReadBookmark returns the zero Bookmark if there is none.
func ReadBookmark(ctx context.Context, parked interface {
	Bookmark(context.Context) (string, error)
},
) (Bookmark, error) {
	text, err := parked.Bookmark(ctx)
	return parseBookmark(text), err
}

func parseBookmark(text string) (b Bookmark) {
	if json.Unmarshal([]byte(text), &b) != nil {
		return Bookmark{}
	}
	return b
}

var errRewound = fmt.Errorf("%w: the position in Kafka is not from this database's history; "+
	"the database is a copy or was restored, or a relay on a copy has moved the position", cdc.ErrPositionLost)

// CheckHistory fails with cdc.ErrPositionLost unless the checkpoint was written on the database that has this bookmark.
// seq is that of the parked table.
func (b Bookmark) CheckHistory(ctx context.Context, log cdc.Log, c *Checkpoint, seq int64) error {
	if b.Stamp >= c.Stamp || seq == 0 { // Parked tables that were recreated say nothing about the rest.
		return nil
	}
	// A promoted standby may lack the last bookmark. Its log then shows by itself whether it contains the position.
	if lag, err := log.Lag(ctx, *c.Position); err != nil || lag.Promoted {
		return err
	}
	return errRewound
}

// Passed reports whether the relay has dealt with a row that was created before its position was last replaced, perhaps on
// another cluster. Such a row's transaction may have been open then, so the relay must also have read on since.
func (b Bookmark) Passed(created time.Time) bool {
	return created.Before(b.Restarted) && b.Through.After(b.Restarted)
}

var errRestored = fmt.Errorf("%w: the tables were restored from a dump, so the log has their old events as new inserts", cdc.ErrPositionLost)

// checkRestore tells a restored dump from an outbox table that was recreated alone, whose rows are new events. A dump also
// brings back the state table, which is then younger than the first bookmark in it.
func (s *session) checkRestore(ctx context.Context, batch cdc.Batch) error {
	for _, c := range batch.Changes {
		if c.Recreated.IsZero() || s.bookmarks.Since.IsZero() {
			continue
		}
		created, err := s.o.Parked.CreatedAt(ctx)
		if err != nil {
			return err
		}
		if created.After(s.bookmarks.Since) && c.Recreated.Sub(created) < time.Hour {
			return errRestored
		}
	}
	return nil
}

// bookmarks is a session's part in keeping the Bookmark.
type bookmarks struct {
	Bookmark
	writtenAt time.Time
	outdated  bool // events were read since then
	awaited   bool // a scheduled event needs Read now or soon
}

// note records a batch that is published or parked. Unless readUpTo is zero, the log had nothing older left then.
func (b *bookmarks) note(batch cdc.Batch, readUpTo time.Time) {
	now := time.Now()
	b.outdated = b.outdated || !b.Through.After(b.Restarted) // Passed needs a bookmark from after the restart.
	if n := len(batch.Changes); n > 0 {
		if at := batch.Changes[n-1].Event.CreatedAt; at.Before(now) {
			b.Through, b.Read = schedule.Latest(b.Through, at), schedule.Latest(b.Read, at)
		}
	} else if batch.CaughtUp {
		b.Through = now
	}
	b.Read = schedule.Latest(b.Read, readUpTo)
}

func (b *bookmarks) due() bool {
	age := time.Since(b.writtenAt)
	return b.awaited && age >= bookmarkWhileDue || b.outdated && age >= bookmarkAfterEvents || age >= bookmarkWhileIdle
}

// writeBookmark fails only if the database has lost an earlier one. Any other error costs no event, and must not
// hold up the log.
func (s *session) writeBookmark(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, bookmarkTimeout)
	defer cancel()
	next := s.bookmarks.Bookmark
	if next.Outbox, next.Position = s.o.Name, new(s.done); next.Since.IsZero() {
		next.Since = time.Now()
	}
	if next.Read.IsZero() { // A relay of an earlier release would then let every scheduled event pass.
		next.Read = time.Unix(0, 0).UTC()
	}
	err := s.o.Parked.SetBookmark(ctx, func(stored string) (string, error) {
		previous := parseBookmark(stored).Stamp
		if previous < next.Stamp {
			return "", errBookmarkGone
		}
		next.Stamp = max(previous+1, time.Now().UnixMicro())
		text, err := json.Marshal(next)
		return string(text), err
	})
	switch s.bookmarks.writtenAt = time.Now(); {
	case errors.Is(err, errBookmarkGone):
		return err
	case err != nil:
		s.o.Logger.Debug("cannot record the log position in the database", "error", err)
	default:
		s.bookmarks.Bookmark, s.bookmarks.outdated = next, false
		soon, err := s.o.Parked.ScheduledSoon(ctx)
		s.bookmarks.awaited = soon || err != nil
	}
	return nil
}

// errBookmarkGone ends a session. The next one finds out whether the position still holds.
var errBookmarkGone = errors.New("the parked tables have gone back to an earlier state")

// finish leaves the database and Kafka in step when the relay stops, so that a move finds the exact position.
func (s *session) finish(ctx context.Context) {
	if !s.bookmarks.outdated {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), bookmarkTimeout)
	defer cancel()
	// The session may have ended without learning the outcome of its last commit, so only Kafka knows the checkpoint.
	raw, _ := s.term.Checkpoint(ctx)
	c, _ := ParseCheckpoint(raw)
	if c == nil || c.Position == nil {
		return
	}
	if c.Count == 0 || c.Seq != s.stored.Seq { // After a batch that parks events, the session is further.
		s.done = *c.Position
	}
	if s.writeBookmark(ctx) == nil && !s.bookmarks.outdated {
		_ = s.save(ctx, *c) // The checkpoint before it is valid too.
	}
}
