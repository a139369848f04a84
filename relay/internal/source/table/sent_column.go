package table

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// The names under which other publishers record that a row was sent.
const sentVerbs = `(sent|published|processed|dispatched|delivered|relayed)`

var (
	sentTimeName = regexp.MustCompile(`(?i)^` + sentVerbs + `_?(at|on|time|date|timestamp)(_?utc)?$`)
	sentFlagName = regexp.MustCompile(`(?i)^(is_?)?` + sentVerbs + `$`)
	statusName   = regexp.MustCompile(`(?i)^(status|state)$`)
)

// Column defaults, as the catalogs print them, under which a new row looks sent.
var (
	clockDefault  = regexp.MustCompile(`(?i)\bnow\b|current_(timestamp|date)|[a-z]_timestamp\b|localtime|sysdate|curdate|unixepoch`)
	flagDefault   = regexp.MustCompile(`(?i)^\(*b?'?(true|t|yes|y|1)\b`)
	statusDefault = regexp.MustCompile(`(?i)^\(*['"]?(sent|published|processed)\b`)
)

// sentColumn looks for sent rows in a table without a mapped status, where every row would be published and
// deleted. It returns the column that records them, or "" if there are none.
func (s *Store) sentColumn(ctx context.Context) (string, error) {
	for _, t := range s.Columns {
		sent, byDefault := s.looksSent(t)
		if sent == "" {
			continue
		}
		found, err := s.exists(ctx, s.Table+" t WHERE "+sent)
		if found && byDefault { // Every insert fills it, unless writers override the default for unsent rows.
			found, err = s.exists(ctx, s.Table+" t WHERE ("+sent+") IS NOT TRUE")
		}
		if err != nil && !s.db.Denied(err) {
			return "", fmt.Errorf("check the rows of table %s: %w", s.Table, err)
		}
		if found {
			return t.Name, nil
		}
	}
	return "", nil
}

// looksSent returns the condition under which a column would show a row as sent, or "", and whether the column's
// default meets it.
func (s *Store) looksSent(t db.Column) (condition string, byDefault bool) {
	mapped := slices.Contains(s.order, t.Name) ||
		slices.ContainsFunc(s.m.Where, func(w mapping.Condition) bool { return w.Column == t.Name }) ||
		slices.ContainsFunc(mapping.Logical(&s.m.Columns), func(f mapping.LogicalColumn) bool { return *f.Column == t.Name })
	switch {
	case t.Name == s.m.Columns.SentAt, !mapped && sentTimeName.MatchString(t.Name) && t.Nullable:
		return "NOT (" + db.UnsetTime(s.raw(t.Name)) + ")", clockDefault.MatchString(t.Default)
	case !mapped && sentFlagName.MatchString(t.Name):
		return "lower(" + s.raw(t.Name) + ") NOT IN ('', '0', 'false', 'f', 'n', 'no')", flagDefault.MatchString(t.Default) || clockDefault.MatchString(t.Default)
	case !mapped && statusName.MatchString(t.Name):
		return "lower(" + s.raw(t.Name) + ") IN ('sent', 'published', 'processed')", statusDefault.MatchString(t.Default)
	}
	return "", false
}
