package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/postrider/postrider/internal/base/diagnosis"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

var (
	intTypes    = []string{"tinyint", "smallint", "mediumint", "int", "bigint"}
	textTypes   = []string{"char", "varchar", "tinytext", "text", "mediumtext", "longtext"}
	binaryTypes = []string{"binary", "varbinary", "tinyblob", "blob", "mediumblob", "longblob"}
)

func isBinary(dataType string) bool { return slices.Contains(binaryTypes, dataType) }

// CheckServer refuses a server that takes no writes. Some users may write on a replica too, and must not.
func (s *tableDriver) CheckServer(ctx context.Context) error {
	readOnly, err := backend.Querier(s.db, s.bound)(ctx, "SHOW VARIABLES WHERE variable_name IN ('transaction_read_only', 'tx_read_only') AND value = 'ON'")
	if err := cmp.Or(err, onPrimary(ctx, s.db)); err != nil || len(readOnly) == 0 {
		return err
	}
	return diagnosis.Usage.New("server", "is read-only (transaction_read_only)").
		Say("point database.url at the primary\nif this is the primary, find out why transaction_read_only is ON")
}

func (l *layout) noteJSON() {
	for _, name := range []string{l.cols.Payload, l.cols.Headers} {
		if c, _ := l.catalog.column(name); c.Type == "json" {
			l.Diagnoses.Note(fmt.Sprintf(
				"column %q is JSON: the server normalizes key order, whitespace and numbers, and the normalized text is published", c.Name))
		}
	}
}

// checkIDs requires an id that belongs to one row.
func (l *layout) checkIDs() error {
	thing := fmt.Sprintf("column %s of table %s", col(l.cols.ID), l.table)
	c, _ := l.catalog.column(l.cols.ID)
	l.ids.Unsigned = strings.Contains(c.FullType, "unsigned")
	if !l.catalog.unique(l.cols.ID) {
		return usage(thing, "has no single-column unique index, so a status update could match two rows or lock unrelated ones",
			diagnosis.SQL("ALTER TABLE "+l.table+" ADD UNIQUE ("+col(c.Name)+")"))
	}
	if l.cols.EventID == "" {
		l.Diagnoses.Note("no event id column is mapped; using the row id as the event id")
	} else if !l.catalog.unique(l.cols.EventID) {
		l.Diagnoses.Note(fmt.Sprintf("column %q has no unique index, so a service can insert the same event twice", l.cols.EventID))
	}
	return nil
}

// CheckValue implements db.Backend.
func (s *tableDriver) CheckValue(ctx context.Context, column, value string) (string, error) {
	c, _ := s.layout().catalog.column(column)
	switch {
	case c.Type == "enum" && !slices.ContainsFunc(enumWords(c.FullType), func(e string) bool { return strings.EqualFold(e, value) }),
		(slices.Contains(intTypes, c.Type) || c.Type == "bit") && strings.Trim(strings.TrimPrefix(value, "-"), "0123456789") != "",
		slices.Contains(textTypes, c.Type) && int64(utf8.RuneCountInString(value)) > c.length:
		return "its type is " + c.FullType, nil
	}
	return s.layout().refusedByCheck(ctx, s.db, c, value), nil
}

// refusedByCheck asks the server itself to evaluate the CHECKs for a word. A clause that speaks of
// other columns too is an error to it, and not judged here.
func (l *layout) refusedByCheck(ctx context.Context, db *sql.DB, c column, word string) string {
	collation := "utf8mb4_bin"
	if c.anyCase {
		collation = "utf8mb4_general_ci"
	}
	for _, clause := range l.catalog.checks {
		var ok sql.NullBool
		err := db.QueryRowContext(ctx, fmt.Sprintf("SELECT (%s) FROM (SELECT %s COLLATE %s AS %s) t", clause,
			quote(word), collation, col(c.Name))).Scan(&ok)
		if err == nil && ok.Valid && !ok.Bool {
			return "it has CHECK (" + clause + ")"
		}
	}
	return ""
}

var quotedWord = regexp.MustCompile(`'((?:[^']|'')*)'`)

// enumWords reads enum('A','B'), in which a quote is doubled.
func enumWords(fullType string) (words []string) {
	for _, match := range quotedWord.FindAllStringSubmatch(fullType, -1) {
		words = append(words, strings.ReplaceAll(match[1], "''", "'"))
	}
	return words
}

func (l *layout) written() []string { return sqlstore.Written(&l.cols) }
