package ops

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/position"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/dialects"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
)

const auditTimeout = 10 * time.Second

// Audit describes a repair for the audit table.
type Audit struct {
	Table  string // outbox.table
	Actor  string // defaults to user@host
	Reason string
	// BestEffort is for a repair that does not need the database: no failure to record it stops it.
	BestEffort bool
	implicit   bool // nobody asked for an entry, so a missing table is not worth a warning
}

// AuditEntry is a row of the audit table.
type AuditEntry = sqlstore.AuditEntry

// AuditSelection says which events a repair selected.
type AuditSelection struct {
	Filters  map[string]string `json:"filters"`
	EventIDs []string          `json:"event_ids"` // the first repairBatch, or of a discard as many as fit maxAuditBytes
	// Keys are those of the first repairBatch events, so that a search by key finds the entry whatever its filter was.
	Keys []string `json:"keys,omitempty"`
}

// addKey leaves out a long or binary key, which could be stored only as a hash that neither a search nor an erasure finds.
func (s *AuditSelection) addKey(key []byte) {
	if text := inbox.KeyText(key); text != "" && text == string(key) && len(s.Keys) < repairBatch && !slices.Contains(s.Keys, text) {
		s.Keys = append(s.Keys, text)
	}
}

func auditSelection(f event.Filter, first []event.EventRow) AuditSelection {
	s := AuditSelection{Filters: map[string]string{}, EventIDs: []string{}}
	for name, values := range FilterValues(f) {
		if name != "id" {
			s.Filters[name] = values[0]
		}
	}
	if f.After != "" {
		s.Filters["after"] = string(f.After)
	}
	for i := range first {
		s.EventIDs = append(s.EventIDs, first[i].ID)
		if key := first[i].Key; key != nil {
			s.addKey([]byte(*key))
		}
	}
	return s
}

// maxAuditBytes keeps an entry well within what MySQL stores in one value.
const maxAuditBytes = 2 << 20

// fittingAudit returns the first ids, as many as an entry can hold.
func fittingAudit(ids []string) []string {
	size := 0
	for i, id := range ids {
		if size += len(id) + len(`"",`); size > maxAuditBytes {
			return ids[:i]
		}
	}
	return ids
}

// PoolTable runs statements on a database whose outbox table, if it has one, is not open.
func PoolTable(cfg *config.Config, pool *sql.DB) *sqlstore.Admin {
	return TableOn(db.EngineOf(cfg.StoreURL()), pool)
}

// TableOn is PoolTable for any database, or for a transaction. MariaDB counts as MySQL.
func TableOn(engine outbox.Dialect, pool position.Database) *sqlstore.Admin {
	d := dialects.For(engine)
	return &sqlstore.Admin{Engine: string(engine), Dialect: sqlstore.Dialect{Param: d.Param, Quote: d.Quote},
		Query: db.Querier(pool, context.WithCancel),
		Exec: func(ctx context.Context, statement string, args ...any) (int64, error) {
			result, err := pool.ExecContext(ctx, statement, args...)
			if err != nil {
				return 0, err
			}
			return result.RowsAffected()
		}}
}

// Audited calls act, which returns the number of events that it affected, and records it in the audit table.
// The entry is written first, so that a killed command still leaves one. The table is optional: if it is missing or
// not writable by this user, Audited calls warn, still calls act, and returns an empty id.
func Audited(ctx context.Context, table *sqlstore.Admin, a Audit, action string, s AuditSelection, warn func(string), act func() (int64, error)) (id string, err error) {
	selection, err := json.Marshal(s)
	if err != nil {
		return "", err
	}
	log := table.AuditLog(a.Table)
	entry := sqlstore.AuditEntry{ID: rand.Text(), Actor: cmp.Or(a.Actor, localActor()), Action: action, Table: a.Table, Selection: selection, Reason: a.Reason}
	inserting, cancel := context.WithTimeout(ctx, TimeLimit(auditTimeout))
	defer cancel()
	if !a.BestEffort {
		inserting = ctx
	}
	if err := log.Insert(inserting, &entry); err != nil {
		setup := diagnosis.As(err)
		if setup == nil && !a.BestEffort {
			return "", err
		}
		if !a.implicit || setup == nil || setup.Kind != diagnosis.NotFound {
			warn(fmt.Sprintf("this action (%s) is not audited: %v", action, err))
		}
		_, err = act()
		return "", err
	}
	outcome := "completed"
	done, failure := act()
	if failure != nil {
		outcome = "stopped"
	}
	updating, cancel := context.WithTimeout(context.WithoutCancel(ctx), TimeLimit(auditTimeout))
	defer cancel()
	if err := log.Update(updating, entry.ID, done, outcome); err != nil {
		warn(fmt.Sprintf("audit entry %s was not completed: %v", entry.ID, err))
	}
	return entry.ID, failure
}

// audited records change, which updates res.
func (r *repair) audited(ctx context.Context, res *Repair, change func() error) error {
	audit := r.Audit
	audit.implicit = !r.expectsAudit && audit.Actor == ""
	id, err := Audited(ctx, r.sql(), audit, r.verb, r.selection, func(text string) { r.warn("%s", text) }, func() (int64, error) {
		err := change()
		return res.Done, err
	})
	res.AuditID = id
	return err
}

func localActor() string {
	name := fmt.Sprint("uid ", os.Getuid())
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	host, _ := os.Hostname()
	return cmp.Or(os.Getenv("SUDO_USER"), name) + "@" + host
}

// AuditEntries returns the latest repairs in the schema of outboxTable, newest first.
// after is empty or the id of the last entry of the previous page.
func AuditEntries(ctx context.Context, store store.Outbox, outboxTable, after string, limit int) ([]AuditEntry, error) {
	return store.Queue().SQL().AuditLog(outboxTable).List(ctx, after, limit)
}

// DiscardsOf returns the entries of the discards that selected an event, newest first. There are several if it was retried
// in between, or if two operators selected it at once. The reason in the row's last error then shows which took effect.
func DiscardsOf(ctx context.Context, store store.Outbox, outboxTable, eventID, lastError string) (found []AuditEntry, err error) {
	log := store.Queue().SQL().AuditLog(outboxTable)
	log.DiscardsOf, log.EventID = outboxTable, eventID
	eventID = string([]rune(eventID)) // JSON has replaced any invalid UTF-8.
	entries, err := log.List(ctx, "", 10)
	for _, e := range entries {
		var s AuditSelection
		if json.Unmarshal(e.Selection, &s) == nil && slices.Contains(s.EventIDs, eventID) && (e.Events > 0 || e.Outcome == "started") {
			e.Selection = nil
			found = append(found, e)
		}
	}
	other := func(e AuditEntry) bool { return !strings.HasPrefix(lastError+":", "discarded: "+e.Reason+":") }
	if matching := slices.DeleteFunc(slices.Clone(found), other); len(matching) > 0 {
		return matching, err
	}
	return found, err
}
