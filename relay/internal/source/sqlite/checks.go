package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// checkIDs requires an event id that means one event for good, because SQLite hands out the number of a deleted last
// row again.
func (l *layout) checkIDs() error {
	thing := "table " + l.table
	id, _ := l.catalog.column(l.cols.ID)
	rowid := id.Generated
	if l.catalog.autoincrement {
		l.guarded = l.cols.EventID != "" || !rowid // resetting sqlite_sequence or recreating the table reuses ids too
		return nil
	}
	l.guarded = true
	event := l.cols.EventID
	if event == "" && !rowid {
		event = l.cols.ID
	}
	if event == "" || !l.catalog.unique(event) {
		return usage(thing, "reuses the ids of deleted rows and has no unique event id, so consumers would mistake new events for duplicates",
			"map a unique column with outbox.columns.event_id\nor create the table with INTEGER PRIMARY KEY AUTOINCREMENT")
	}
	l.Diagnoses.Note(fmt.Sprintf("ids of table %s can be reused after deletes; identifying events by %q", l.table, event))
	return nil
}

// clauseToken matches what nests in a statement. Parentheses in strings and quoted names do not count.
var clauseToken = regexp.MustCompile(`(?i)\bCHECK\s*\(|[()]|'[^']*'|"[^"]*"|` + "`[^`]*`")

// checkClauses finds the expressions of the CHECKs in a CREATE TABLE statement.
func checkClauses(create string) (clauses []string) {
	s := stripComments(create)
	start, depth := 0, 0 // The depth is 0 outside a clause.
	for _, at := range clauseToken.FindAllStringIndex(s, -1) {
		switch token := s[at[0]:at[1]]; {
		case depth == 0 && len(token) > 1 && strings.HasSuffix(token, "("):
			start, depth = at[1], 1
		case depth > 0 && token == "(":
			depth++
		case depth > 0 && token == ")":
			if depth--; depth == 0 {
				clauses = append(clauses, s[start:at[0]])
			}
		}
	}
	return clauses
}

// readClocks finds out in which form each column of the table writes its times.
func (l *layout) readClocks(ctx context.Context, db *sql.DB) error {
	l.clocks = map[string]clock{}
	for _, name := range []string{l.cols.CreatedAt, l.cols.UpdatedAt, l.cols.NextRetryAt, l.cols.SentAt} {
		if name == "" || l.own {
			continue // clockISO is the zero value
		}
		c, _ := l.catalog.column(name)
		var sample string
		err := db.QueryRowContext(ctx, fmt.Sprintf(
			"SELECT CAST(%[1]s AS TEXT) FROM (SELECT %[1]s FROM %[2]s ORDER BY rowid DESC LIMIT 100) WHERE %[1]s IS NOT NULL LIMIT 1",
			col(name), l.table)).Scan(&sample)
		if err != nil && !errors.Is(err, sql.ErrNoRows) {
			return fmt.Errorf("inspect column %q: %w", name, err)
		}
		l.clocks[name] = guessClock(c, sample)
	}
	return nil
}

// checkPayload tells of columns that may change what was written.
func (l *layout) checkPayload() error {
	if c, _ := l.catalog.column(l.cols.Payload); affinityIsNumeric(c.FullType) {
		l.Diagnoses.Note(fmt.Sprintf(
			"column %q is declared %s, which has numeric affinity: SQLite may alter the digits of a payload that is a bare number", c.Name, c.FullType))
	}
	return nil
}

// affinityIsNumeric follows SQLite's rules for declared types.
func affinityIsNumeric(declared string) bool {
	for _, s := range []string{"CHAR", "CLOB", "TEXT", "BLOB"} {
		if strings.Contains(declared, s) {
			return false
		}
	}
	return declared != ""
}
