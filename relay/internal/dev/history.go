package dev

import (
	"context"
	"encoding/json"
	"math"
	"os"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops/verify"
	"github.com/postrider/postrider/relay/internal/source/db/position"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
)

// history is what a directory knows of the databases that it has used. Its JSON form is permanent.
type history struct {
	Last string           `json:"last"` // It is the URL of the last start, without secrets.
	Used map[string]usage `json:"used"` // The key is that of a place.
}

// usage describes one outbox table. A database that began under dev may move on to a real relay, so dev must account for the newest
// sent row: either it is named here, or dev's own broker has its event.
type usage struct {
	Server string           `json:"server"`
	Taken  position.Witness `json:"taken,omitzero"` // It was the newest sent row when the table was accepted.
	Left   position.Witness `json:"left,omitzero"`  // It was the newest when dev last looked.
}

// readHistory ignores errors, which at worst make dev ask.
func (d *directory) readHistory() (h history) {
	if text, err := os.ReadFile(d.file(historyFile)); err != nil || json.Unmarshal(text, &h) != nil || h.Used == nil {
		return history{Used: map[string]usage{}}
	}
	return h
}

// recall returns what is known of the table's place, and whether that was on this server.
func (s *session) recall(ctx context.Context, box store.Outbox) (past usage, known bool) {
	past = s.history.Used[s.place.key]
	// A directory of 0.6.0 has the server in the broker's binding, and the id of the newest sent row in a file.
	if row, err := os.ReadFile(s.dir.file(lastSentFile)); err == nil && store.WasBoundHere(ctx, s.at.Config, box.Queue()) {
		past = usage{Server: s.place.server}
		if newest, _ := newestSent(ctx, box); string(newest.Row) == string(row) {
			past.Left = witnessOf(newest)
		}
	}
	return past, past.Server == s.place.server
}

// remember records the table's newest sent row, unless another server has answered. accepted is true once the guard has passed it.
func (s *session) remember(ctx context.Context, box store.Outbox, accepted bool) error {
	newest, searchErr := newestSent(ctx, box)
	pool, here, err := s.locate(ctx, false)
	if err != nil {
		return err
	}
	if _ = pool.Close(); here.server != s.place.server {
		return errOtherServer
	}
	used := s.history.Used[here.key]
	if used.Server = here.server; searchErr == nil { // Otherwise the next start may ask.
		if accepted && witnessOf(newest) != used.Left {
			used.Taken = witnessOf(newest)
		}
		used.Left = witnessOf(newest)
	}
	s.history.Last, s.history.Used[here.key] = s.at.Database, used
	text, _ := json.Marshal(s.history) // This type cannot fail.
	if err := s.dir.write(historyFile, string(text)+"\n"); err != nil {
		return err
	}
	return s.dir.remove(lastSentFile)
}

// rememberProgress ignores errors, which at worst make the next start ask.
func (s *session) rememberProgress(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second)
	defer cancel()
	if box, err := store.Open(ctx, s.at.Config, store.Read); err == nil {
		_ = s.remember(ctx, box, false)
		_ = box.Close()
	}
}

// sentByAnother reports whether the table has a newest sent row that this directory cannot account for.
func (s *session) sentByAnother(ctx context.Context, box store.Outbox, past usage, sameServer bool) (bool, error) {
	row, err := newestSent(ctx, box)
	if err != nil || row.Row == "" {
		return false, err
	}
	recorded := sameServer && (witnessOf(row) == past.Taken || witnessOf(row) == past.Left)
	return !recorded && !s.brokerHas(ctx, box, row.ID), nil
}

func witnessOf(row event.EventRow) position.Witness {
	if row.Row == "" {
		return position.Witness{}
	}
	return position.WitnessOf(string(row.Row), row.ID, row.AggregateID)
}

// newestSent returns the zero value if no row is sent. Only the time is bounded, since a backlog may hide the sent rows.
func newestSent(ctx context.Context, box store.Outbox) (event.EventRow, error) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	page, err := box.Queue().SQL().Browse(ctx, event.Filter{States: []event.State{event.StateSent}, Limit: 1}, sqlstore.Window{Rows: math.MaxInt32})
	if len(page.Rows) == 0 {
		return event.EventRow{}, err
	}
	return page.Rows[0], err
}

func (s *session) brokerHas(ctx context.Context, box store.Outbox, eventID string) (has bool) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	_ = verify.With(ctx, s.at.Config, func(checker *verify.Checker) error {
		row, found, err := box.Get(ctx, eventID)
		has = err == nil && found && checker.HasRecord(ctx, &row)
		return err
	})
	return has
}
