package sqlstore

import (
	"context"
	"database/sql"
	"errors"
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

// SentColumn looks for sent rows in a table without a mapped status, where every row would be published and
// deleted. It returns the column that records them, or "" if there are none.
func (c *Checks) SentColumn() (string, error) {
	hasTime := func(column string) string { return "NOT (" + UnsetTime(c.Text(column)) + ")" }
	if c.Cols.SentAt != "" {
		if found, err := c.hasRow(hasTime(c.Cols.SentAt)); err != nil || found {
			return c.Cols.SentAt, err
		}
	}
	var sent string
	for _, t := range c.Columns {
		switch {
		case slices.ContainsFunc(Fields(c.Cols), func(f Field) bool { return *f.Column == t.Name }):
			continue
		case sentTimeName.MatchString(t.Name) && t.Nullable:
			sent = hasTime(t.Name)
		case sentFlagName.MatchString(t.Name):
			sent = "lower(" + c.Text(t.Name) + ") NOT IN ('', '0', 'false', 'f', 'n', 'no')"
		case statusName.MatchString(t.Name):
			sent = "lower(" + c.Text(t.Name) + ") IN ('sent', 'published', 'processed')"
		default:
			continue
		}
		if found, err := c.hasRow(sent); err != nil || found {
			return t.Name, err
		}
	}
	return "", nil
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
