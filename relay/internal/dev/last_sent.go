package dev

import (
	"context"
	"math"
	"os"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/ops/verify"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/table/sqlstore"
)

// A database that began under dev may move on to a real relay, and still has the row that dev published last. So dev must account
// for the newest sent row: it has recorded that row when it took the table or last stopped, or its own broker has the event.

// newestSent returns the zero value if no row is sent. Only the context bounds it, since a backlog may hide the sent rows.
func newestSent(ctx context.Context, box store.Outbox) (relay.EventRow, error) {
	page, err := box.Queue().SQL().Browse(ctx, relay.Filter{States: []relay.State{relay.StateSent}, Limit: 1}, sqlstore.Window{Rows: math.MaxInt32})
	if len(page.Rows) == 0 {
		return relay.EventRow{}, err
	}
	return page.Rows[0], err
}

// recordNewestSent ignores errors, which at worst make the next start ask.
func (s *session) recordNewestSent(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second)
	defer cancel()
	box, err := store.Open(ctx, s.at.Config, store.Read)
	if err != nil {
		return
	}
	defer func() { _ = box.Close() }()
	if row, err := newestSent(ctx, box); err == nil {
		_ = s.dir.write(lastSentFile, string(row.Row))
	}
}

// sentByAnother reports whether another relay may have sent the newest sent row. That includes every failure to find out.
func (s *session) sentByAnother(ctx context.Context, box store.Outbox) bool {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	row, err := newestSent(ctx, box)
	if err != nil {
		return true
	}
	recorded, _ := os.ReadFile(s.dir.file(lastSentFile))
	return row.Row != "" && string(row.Row) != string(recorded) && !s.brokerHas(ctx, box, row.ID)
}

func (s *session) brokerHas(ctx context.Context, box store.Outbox, eventID string) (has bool) {
	_ = verify.With(ctx, s.at.Config, func(checker *verify.Checker) error {
		row, found, err := box.Get(ctx, eventID)
		has = err == nil && found && checker.HasRecord(ctx, &row)
		return err
	})
	return has
}
