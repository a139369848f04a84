package table

import (
	"context"
	"fmt"
	"strings"

	"github.com/postrider/postrider/relay/internal/source/db"
)

// timeValue converts an expression in microseconds to what the column stores.
func (d *dialect) timeValue(column, micros string) string {
	return d.sql.Time(d.ref(column), d.formats[column], micros)
}

// clock is the current time as the column stores it.
func (d *dialect) clock(column string) string { return d.timeValue(column, d.sql.Now()) }

// isZeroTime is the condition for what some writers store instead of NULL: 0, "", or a time up to 1970 in any zone.
func (d *dialect) isZeroTime(column string) string {
	switch c, k := d.col(column), d.kind(column); {
	case k == db.KindInteger:
		return "(" + c + " <= 0)"
	case k == db.KindText, d.sql.Traits().Untyped:
		return "(" + db.UnsetTime(c) + " AND " + c + " IS NOT NULL)"
	default:
		return "(" + c + " < '1970-01-03')"
	}
}

// unsentTime is the value of sent_at that makes a row unsent again.
func (s *Store) unsentTime() string {
	switch column := s.m.Columns.SentAt; {
	case s.column(column).Nullable:
		return "NULL"
	case s.kind(column) == db.KindInteger:
		return "0"
	}
	return "'1970-01-02 00:00:00'" // valid for a MySQL TIMESTAMP in any zone
}

func (s *Store) learnFormats(ctx context.Context) error {
	for _, column := range s.timeColumns() {
		if err := s.learnFormat(ctx, column); err != nil {
			return err
		}
	}
	return nil
}

// learnFormat imitates a value of the column, or else of created_at. In an empty table it goes by the type.
func (s *Store) learnFormat(ctx context.Context, column string) error {
	var format db.TimeFormat
	switch k := s.kind(column); {
	case k == db.KindInteger && (s.column(column).Type == "int8" || s.column(column).Type == "bigint"):
		format.Digits = 13
	case k == db.KindInteger:
		format.Digits = 10
	case k != db.KindText && !s.sql.Traits().Untyped:
		return nil
	}
	for _, source := range []string{column, s.m.Columns.CreatedAt} {
		if s.column(source).Type != s.column(column).Type {
			continue
		}
		sample, found, err := s.scalar(ctx, fmt.Sprintf("SELECT v FROM (SELECT %s AS v FROM %s t LIMIT %d) x WHERE length(v) > 8 AND substr(v, 1, 1) <> '-' LIMIT 1",
			s.sql.AsText(s.col(source)), s.Table, sampleRows))
		if err != nil {
			return err
		}
		if found {
			format = db.TimeFormat{ISO: strings.IndexByte(sample, 'T') == len("2026-01-05")}
			if whole, _, _ := strings.Cut(sample, "."); db.IsInteger(whole) {
				format.Digits = min(max(len(whole)/3*3+1, 10), 19)
			}
			break
		}
	}
	s.formats[column] = &format
	return nil
}
