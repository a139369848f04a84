package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"slices"
)

// The names under which other publishers record that a row was sent.
const sentVerbs = `(sent|published|processed|dispatched|delivered|relayed)`

var (
	sentTimeName = regexp.MustCompile(`(?i)^` + sentVerbs + `_?(at|on|time|date|timestamp)(_?utc)?$`)
	sentFlagName = regexp.MustCompile(`(?i)^(is_?)?` + sentVerbs + `$`)
	statusName   = regexp.MustCompile(`(?i)^(status|state)$`)
)

// history looks for sent rows in a table without a mapped status, where every row would be published and
// deleted. It returns the column that records them and a condition that selects them, or "" if there are none.
func (c *Checks) history() (column, sent string, err error) {
	if c.Cols.SentAt != "" {
		if sent, err = c.hasTime(c.Cols.SentAt); err != nil || !c.deletes() {
			return c.Cols.SentAt, sent, err // such a table is meant to keep its rows, even if none is sent yet
		}
		if found, err := c.hasRow(sent); err != nil || found {
			return c.Cols.SentAt, sent, err
		}
	}
	for _, t := range c.Columns {
		switch {
		case slices.ContainsFunc(Fields(c.Cols), func(f Field) bool { return *f.Column == t.Name }):
			continue
		case sentTimeName.MatchString(t.Name) && t.Nullable:
			if sent, err = c.hasTime(t.Name); err != nil {
				return "", "", err
			}
		case sentFlagName.MatchString(t.Name):
			sent = "lower(" + c.Text(t.Name) + ") NOT IN ('', '0', 'false', 'f', 'n', 'no')"
		case statusName.MatchString(t.Name):
			sent = "lower(" + c.Text(t.Name) + ") IN ('sent', 'published', 'processed')"
		default:
			continue
		}
		if found, err := c.hasRow(sent); err != nil || found {
			return t.Name, sent, err
		}
	}
	return "", "", nil
}

// SentColumn returns a column that records some row as sent although no status is mapped, or "".
func (c *Checks) SentColumn() (string, error) {
	column, _, err := c.history()
	return column, err
}

// hasTime is the condition that a time is set. Some writers store a zero time instead of NULL.
func (c *Checks) hasTime(column string) (string, error) {
	zero := fmt.Sprintf("substr(%s, 1, 4) IN ('', '0', '0000', '0001', '1000', '1969', '1970', '-inf')", c.Text(column))
	if found, err := c.hasRow(zero); err != nil || found {
		return "NOT (" + zero + ")", err
	}
	return c.Quote(column) + " IS NOT NULL", nil
}

// Exists implements Checks.Exists for database/sql.
func Exists(ctx context.Context, db *sql.DB) func(query string) (bool, error) {
	return func(query string) (bool, error) {
		err := db.QueryRowContext(ctx, query).Scan(new(int))
		if errors.Is(err, sql.ErrNoRows) {
			return false, nil
		}
		return err == nil, err
	}
}
