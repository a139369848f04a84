package table

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/dialects"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

const (
	sweepEvery    = time.Minute
	maxErrorChars = 4000

	companionPrivileges = "SELECT, INSERT, UPDATE, DELETE"
)

var createCompanion = db.ApplyAsAdministrator.Say("\nthen run: ")

// The state is FAILED, DEAD, DISCARDED or REDIRECTED, and times are in microseconds since 1970. For tag, see Store.tag.
const companionDDL = `CREATE TABLE IF NOT EXISTS %s (
    row_id        %s NOT NULL PRIMARY KEY,
    tag_column    TEXT NOT NULL,
    tag           TEXT NOT NULL,
    state         VARCHAR(16) NOT NULL,
    attempts      INTEGER NOT NULL,
    next_retry_at BIGINT,
    last_error    TEXT,
    replay        SMALLINT NOT NULL DEFAULT 0,
    updated_at    BIGINT NOT NULL
)%s`

// noCompanion stands in for a companion table that does not exist yet.
const noCompanion = "(SELECT '' AS row_id, '' AS tag_column, '' AS tag, '' AS state, 0 AS attempts, 0 AS next_retry_at, " +
	"'' AS last_error, 0 AS replay, 0 AS updated_at LIMIT 0)"

func splitName(table string) []string {
	parts, err := outbox.SplitTable(table)
	if err != nil { // the configuration check reports it
		return []string{table}
	}
	return parts
}

// companionParts returns the name in the outbox table's schema. It fits PostgreSQL's 63 bytes.
func companionParts(table string) []string {
	parts := splitName(table)
	name := &parts[len(parts)-1]
	if len(*name) > 53 {
		*name = fmt.Sprintf("%s_%08x", strings.ToValidUTF8((*name)[:44], ""), crc32.ChecksumIEEE([]byte(*name)))
	}
	*name += "_postrider"
	return parts
}

// CompanionName returns the quoted name of an outbox table's companion.
func CompanionName(d outbox.Dialect, table string) string {
	return db.Join(companionParts(table), ".", d.QuoteIdent)
}

// CompanionDDL returns the statement that creates the companion of an outbox table.
func CompanionDDL(d outbox.Dialect, table string) string {
	return fmt.Sprintf(companionDDL, CompanionName(d, table), dialects.For(d).KeyType(), dialects.For(d).TableOptions())
}

// findCompanion sets hasCompanion without causing an error in the server's log.
func (s *Store) findCompanion(ctx context.Context) (err error) {
	_, s.hasCompanion, err = s.scalar(ctx, s.sql.TableExists(splitName(s.companion)))
	return err
}

// ensureCompanion creates the companion if it is missing, and checks the privileges on it.
func (s *Store) ensureCompanion(ctx context.Context) error {
	switch {
	case s.hasCompanion:
	case s.options.ReadOnly:
		return nil
	case s.options.Report != nil:
		if s.beyondBasic() {
			if err := s.checkCompanionCreatable(ctx); err != nil {
				return err
			}
		}
		s.diagnoses.Add(&diagnosis.Diagnosis{ID: diagnosis.TableWarning, Severity: diagnosis.Risk, Thing: "table " + s.Table,
			Reason: "its companion table " + s.companion + " does not exist",
			Fix:    diagnosis.Say("a relay creates it if allowed to, or run: ").Run("postrider schema apply")})
		return nil
	default:
		_, failure := s.db.Write(ctx, CompanionDDL(s.Engine, s.Table))
		if err := s.findCompanion(ctx); err != nil { // another relay may have created it at the same time
			return err
		}
		if !s.hasCompanion {
			return diagnosis.Permission.New("table "+s.companion,
				fmt.Sprintf("is needed for retries, but is missing or not accessible, and cannot be created: %v", failure)).Wrap(failure).
				Then(createCompanion.SQL(fmt.Sprintf("GRANT %s ON %s TO %s", companionPrivileges, s.companion, s.User)))
		}
	}
	read := "SELECT * FROM " + s.companion
	if s.options.ReadOnly {
		return s.checkPrivilege(ctx, "SELECT", s.companion, read)
	}
	return s.checkPrivilege(ctx, companionPrivileges, s.companion,
		"INSERT INTO "+s.companion+" "+read, "UPDATE "+s.companion+" SET attempts = 0", "DELETE FROM "+s.companion)
}

// adviseCompanion completes the advice for a table that cannot be inspected, if its mapping alone calls for a companion.
func adviseCompanion(err error, o event.StoreOptions) {
	c := &o.Table.Columns
	wanted := c.Status == "" || c.RetryCount == "" || c.NextRetryAt == "" || mapping.Extended(o.Table)
	if hidden, ok := errors.AsType[*db.HiddenError](err); ok && wanted && !o.ReadOnly {
		diagnosis.As(err).Fix = diagnosis.As(err).Fix.Say("\nunless the companion table exists, ").Then(createCompanion).
			SQL(hidden.Grant(companionPrivileges, CompanionName(hidden.Engine, o.Table.Name)))
	}
}

// sameEvent matches a row with its companion row. Tags taken from different columns cannot be compared; trusting the
// row id then keeps a change of the mapping from reviving discarded events.
func (s *Store) sameEvent() string {
	id := s.rowID()
	if s.storedIDs != "" {
		id = "CASE " + id + s.storedIDs + " ELSE " + id + " END"
	}
	return fmt.Sprintf("c.row_id = %s AND (c.tag_column <> %s OR c.tag = %s)", id, s.sql.Literal(s.tagColumn), s.tag())
}

// anyRetries is evaluated once per statement, and usually saves a lookup per row.
func (s *Store) anyRetries() string {
	return "EXISTS (SELECT 1 FROM " + s.companion + " WHERE " + notMarker + ")"
}

// joined is the FROM item for the table with its companion. hint is "" or s.idIndex.
func (s *Store) joined(hint string) string {
	if !s.hasCompanion {
		return s.Table + " t" + hint + " LEFT JOIN " + noCompanion + " c ON FALSE"
	}
	return s.Table + " t" + hint + " " + s.sql.LookupJoin(s.companion, s.sameEvent())
}

// retry is the new content of a companion row.
type retry struct {
	row       *row
	state     event.State // StateFailed, StateDead, StateDiscarded or stateRedirected
	attempts  int
	after     time.Duration // StateFailed: until the next attempt
	lastError string
	replay    bool
}

// saveRetries returns the statement that inserts or replaces companion rows.
func (s *Store) saveRetries(retries []retry) string {
	now := strings.Replace(s.sql.Now(), "SELECT ", "", 1) // thousands of subqueries are slow to plan
	values := db.Join(retries, ", ", func(r retry) string {
		due, replay := "NULL", 0
		if r.state == event.StateFailed {
			due = fmt.Sprintf("%s + %d", now, r.after.Microseconds())
		}
		if r.replay {
			replay = 1
		}
		lastError := fmt.Sprintf("%.*s", maxErrorChars, strings.ToValidUTF8(strings.ReplaceAll(r.lastError, "\x00", ""), "?"))
		return fmt.Sprintf("(%s, %s, %s, '%s', %d, %s, %s, %d, %s)", s.rowLiteral(r.row.Row), s.sql.Literal(s.tagColumn), s.sql.Literal(r.row.tag),
			r.state, r.attempts, due, s.sql.Literal(lastError), replay, now)
	})
	columns := []string{"tag_column", "tag", "state", "attempts", "next_retry_at", "last_error", "replay", "updated_at"}
	return fmt.Sprintf("INSERT INTO %s (row_id, %s) VALUES %s %s", s.companion, strings.Join(columns, ", "), values, s.sql.Upsert("row_id", columns...))
}

func (s *Store) rowLiteral(row event.RowID) string { return s.sql.Literal(string(row)) }

// deleteRetries returns the statement that deletes companion rows. More conditions may be appended.
func (s *Store) deleteRetries(rows []event.RowID) string {
	return "DELETE FROM " + s.companion + " WHERE row_id IN (" + db.Join(rows, ",", s.rowLiteral) + ")"
}

// sweep deletes one page of companion rows whose events other software has sent, deleted or replaced.
func (s *mapped) sweep(ctx context.Context) error {
	if s.options.ReadOnly || time.Now().Before(s.nextSweep) {
		return nil
	}
	s.nextSweep = time.Now().Add(sweepEvery)
	var page, stale, sent []event.RowID
	var began int64
	err := s.db.Read(ctx, fmt.Sprintf("SELECT row_id, %s FROM %s WHERE row_id > %s AND %s ORDER BY row_id LIMIT %d",
		s.sql.Now(), s.companion, s.rowLiteral(s.sweptTo), notMarker, idsPerStatement), func(values [][]byte) error {
		page, began = append(page, event.RowID(values[0])), integer(values[1])
		return nil
	})
	if err != nil {
		return err
	}
	if s.sweptTo = ""; len(page) == idsPerStatement {
		s.sweptTo = page[len(page)-1]
	}
	current, err := s.lookup(ctx, page)
	if err == nil {
		err = s.respellCompanion(ctx, current) // an older relay may still be writing
	}
	if err != nil {
		return err
	}
	for _, id := range page {
		if r := current[id]; r == nil || !r.tracked {
			stale = append(stale, id)
		} else if r.State == event.StateSent {
			sent = append(sent, id)
		}
	}
	if len(stale) > 0 {
		_, err = s.db.Write(ctx, fmt.Sprintf("%s AND updated_at < %d", s.deleteRetries(stale), began))
	}
	if len(sent) > 0 && err == nil {
		_, err = s.db.Write(ctx, fmt.Sprintf("%s AND updated_at < %d AND %s", s.deleteRetries(sent), began, withoutRedirect))
	}
	return err
}
