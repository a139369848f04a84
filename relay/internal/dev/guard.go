package dev

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/store"
)

// People answer a frequent question by adding --yes for good, so dev asks only if a database may hold a real outbox.
// It goes ahead in two cases:
//
//   - There is no outbox, or one of ours that has never had an event.
//   - This directory has used the same table and server before, and nothing shows that another publisher has since.

const (
	countBound = 10_000

	useAnother = "use a development database, or omit --database-url"
	startAgain = "start postrider dev again, so that it can ask about this database"
)

var errOtherRelay = diagnosis.Conflict.New("outbox table", "another relay is running on it").
	Say(useAnother + "\nif that relay is your own and needs only a broker, run: postrider dev --no-relay")

var errLogOnly = diagnosis.Conflict.New("outbox table", "belongs to a relay in log-only mode").Say(useAnother)

var errOtherServer = diagnosis.Conflict.New("database", "another server now answers at its address").Say(startAgain)

// Findings describe a database about which dev must ask.
type Findings struct {
	Reason   string // It is one or two sentences, and is empty if there is nothing to ask.
	Named    bool   // A named relay has published from the table, or the names cannot be read. No flag may answer for it.
	Database string // It has no password.
	Table    string
	Exists   bool // The outbox table does, and so the counts apply.
	Rows     event.Count
	event.Counts
}

// takeDatabase changes nothing until it knows, or has been told, that the database is for development.
func (s *session) takeDatabase(ctx context.Context) error {
	s.history = s.dir.readHistory()
	if last := s.history.Last; last != "" && last != s.at.Database {
		s.Notice(fmt.Sprintf("the last start in this directory used %s, but this one uses %s; only --database-url chooses the database", last, s.at.Database))
	}
	found, err := s.inspect(ctx, true)
	if err == nil && found.Reason != "" {
		err = s.Confirm(ctx, found)
	}
	if err != nil {
		return err
	}
	if err := s.CreateTables(ctx, s.loaded); err != nil {
		return err
	}
	return s.bind(ctx)
}

// bind prepares the next engine for a table that has been accepted. The table may be a new one with the old one's name.
func (s *session) bind(ctx context.Context) error {
	box, err := store.Open(ctx, s.at.Config, store.Read)
	if err != nil {
		return err
	}
	defer func() { _ = box.Close() }()
	if s.pin, err = store.NewPin(ctx, s.at.Config, box.Queue()); err != nil {
		return err
	}
	// This also checks the server, which may have changed while the user thought about the question.
	if err := s.remember(ctx, box, true); err != nil {
		return err
	}
	_, err = store.ResetLanes(ctx, s.at.Config, nil, nil, false)
	return err
}

func (s *session) engine() outbox.Dialect { return db.EngineOf(s.loaded.DatabaseURL()) }

func (s *session) ownsDatabase() bool {
	_, file := dburl.Locate(s.loaded.DatabaseURL())
	return s.engine() == outbox.SQLite && file == s.dir.file(databaseFile)
}

// inspect applies the rule. After the start, a missing table is an error, and so is another server.
func (s *session) inspect(ctx context.Context, starting bool) (found Findings, err error) {
	found = Findings{Database: s.at.Database, Table: s.loaded.Outbox.Table}
	pool, here, err := s.locate(ctx, starting)
	if err != nil {
		if starting && s.ownsDatabase() && ctx.Err() == nil {
			err = s.dir.damaged(fmt.Errorf("%s cannot be read as a SQLite database", databaseFile))
		}
		return found, err
	}
	defer func() { _ = pool.Close() }()
	if !starting && here.server != s.place.server {
		return found, errOtherServer
	}
	s.place = here
	box, err := store.Open(ctx, s.at.Config, store.Read)
	if setup := diagnosis.As(err); starting && setup != nil && setup.Kind == diagnosis.NotFound {
		if !s.at.Config.Table().Own {
			return found, setup.Kind.New(setup.Thing, setup.Reason).Wrap(err).
				Say("postrider dev does not create a mapped table; run your migrations on a development database, and pass that with --database-url")
		}
		found.Reason, err = s.judgeWithoutTable(ctx, pool)
		return found, err
	} else if err != nil {
		return found, err
	}
	defer func() { _ = box.Close() }()
	if held, err := store.HasRelay(ctx, s.at.Config); err != nil || held {
		return found, cmp.Or[error](err, errOtherRelay)
	}
	if store.WrongMode(ctx, box) != "" {
		return found, errLogOnly
	}
	if s.ownsDatabase() {
		return found, nil
	}
	if found.Reason, found.Named = s.judgeTable(ctx, pool, box); found.Reason == "" {
		return found, nil
	}
	return found, found.count(ctx, box)
}

// judgeWithoutTable returns the reason to ask about a database that lacks the configured table, or "".
func (s *session) judgeWithoutTable(ctx context.Context, pool *sql.DB) (string, error) {
	if s.ownsDatabase() || s.history.Used[s.place.key].Server == s.place.server {
		return "", nil
	}
	names, err := s.tablesLikeOutboxes(ctx, pool)
	if len(names) == 0 {
		return "", err
	}
	return "This database may have an outbox under another name: " + strings.Join(names, ", ") + ".", nil
}

// judgeTable returns the reason to ask about the outbox table, or "", and Findings.Named. Signs of another publisher come first.
func (s *session) judgeTable(ctx context.Context, pool *sql.DB, box store.Outbox) (reason string, named bool) {
	unused := s.at.Config.Table().Own && s.neverHadAnEvent(ctx, pool, box)
	relays, earlierDev, err := s.otherRelays(ctx, box)
	verb := "published from"
	if unused {
		verb = "run on"
	}
	switch {
	case err != nil:
		return "The table outbox_cursor cannot be read, so a real relay may have used this outbox.", !unused
	case len(relays) == 1:
		return fmt.Sprintf("The relay %q has %s this table.", relays[0], verb), !unused
	case len(relays) > 1:
		return fmt.Sprintf(`The relays "%s" have %s this table.`, strings.Join(relays, `", "`), verb), !unused
	case unused:
		return "", false
	}
	return s.judgeRows(ctx, box, earlierDev), false
}

// judgeRows returns the reason to ask about a table on which no real relay has left its name, or "".
func (s *session) judgeRows(ctx context.Context, box store.Outbox, earlierDev bool) string {
	past, known := s.recall(ctx, box)
	switch foreign, err := s.sentByAnother(ctx, box, past, known); {
	case err != nil:
		return "The newest sent row could not be found, so another publisher may have sent rows of this table."
	case foreign && earlierDev && past.Server == "":
		return "Rows of this table were sent before this directory used it. Another postrider dev has run on it, and may have sent them."
	case foreign && past.Server == "":
		return "Another publisher has sent rows of this table. That may be a real relay, or an earlier postrider dev whose directory is gone."
	case foreign:
		return "Another publisher has sent rows of this table since this directory last used it."
	case known:
		return ""
	case past.Server != "":
		return "Another server answers at this address than when this directory last used it. It may be a port-forward."
	}
	return "This directory has not used the table before, and the table may have held events. Debezium, for one, leaves no marks."
}

func (f *Findings) count(ctx context.Context, box store.Outbox) error {
	table := box.Queue().SQL()
	rows, err := table.Query(ctx, fmt.Sprintf("SELECT count(*) FROM (SELECT 1 FROM %s LIMIT %d) counted", table.Table, countBound+1))
	if err != nil {
		return fmt.Errorf("count the outbox table's rows: %w", err)
	}
	f.Exists, f.Rows = true, event.Count{Value: min(rows[0].Int(0), countBound), Exact: rows[0].Int(0) <= countBound}
	f.Counts, err = box.Counts(ctx, countBound)
	return err
}
