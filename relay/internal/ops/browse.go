package ops

import (
	"context"
	"regexp"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
)

// browseTime is when a search returns what it has, so that a slow database gives short pages instead of timeouts.
const browseTime = 3 * time.Second

// EventPage can be short, or empty, and still have a next page.
type EventPage struct {
	Events     []Event `json:"events"`
	NextCursor *string `json:"next_cursor"`
	Scanned    int     `json:"scanned"`
}

// BrowseEvents returns up to f.Limit events after a cursor, newest first. It examines at most scan rows.
func BrowseEvents(ctx context.Context, store store.Outbox, f event.Filter, cursor string, scan int) (EventPage, error) {
	found, err := store.Browse(ctx, f, sqlstore.Window{Cursor: cursor, Rows: scan, Until: time.Now().Add(TimeLimit(browseTime))})
	page := EventPage{Events: make([]Event, len(found.Rows)), NextCursor: NullString(found.Next), Scanned: found.Scanned}
	for i := range found.Rows {
		page.Events[i] = EventOf(&found.Rows[i])
	}
	return page, err
}

// UnmappedFilters returns the set of filter parameters for which the table has no column.
func UnmappedFilters(ctx context.Context, store store.Outbox) map[string]bool {
	table := store.Queue().SQL()
	unmapped := map[string]bool{"since": table.Rejects(ctx, event.Filter{Period: event.Between(time.Now(), time.Time{})})}
	var probe event.Filter
	for name, field := range textFilters(&probe) {
		*field = "x"
		unmapped[name] = table.Rejects(ctx, probe)
		*field = ""
	}
	unmapped["topic"] = unmapped["topic"] && table.Columns.KafkaTopic == ""
	return unmapped
}

// FindEvent looks up an id as it was pasted: exactly, then without surrounding spaces and quotes.
// It returns nil if there is no such event.
func FindEvent(ctx context.Context, store store.Outbox, id string) (*event.EventRow, error) {
	row, found, err := store.Get(ctx, id)
	switch {
	case found:
		return &row, nil
	case err != nil && !IsEncodingError(err):
		return nil, err
	}
	if trimmed := strings.Trim(id, " \t\r\n\"'"); trimmed != id && trimmed != "" {
		return FindEvent(ctx, store, trimmed)
	}
	return nil, nil
}

// IsEncodingError reports whether the server rejected a value that its character set cannot hold.
func IsEncodingError(err error) bool {
	if code := db.SQLState(err); code != "" {
		return code == "22021" || code == "22P05"
	}
	return mysqlEncodingError.MatchString(err.Error())
}

var mysqlEncodingError = regexp.MustCompile(`Error (1267|1300|3854|3988) `)
