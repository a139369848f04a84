package db

import (
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// Denied reports whether err is a missing privilege on a table or a column.
func Denied(err error) bool { return hasCode(err, "42501", 1142) || IsMySQLError(err, 1143) }

// NoTable reports whether err says that a table does not exist.
func NoTable(err error) bool { return hasCode(err, "42P01", 1146) || says(err, "no such table") }

// NoColumn reports whether err says that a column does not exist.
func NoColumn(err error) bool { return hasCode(err, "42703", 1054) || says(err, "no column named") }

func hasCode(err error, sqlState string, number uint16) bool {
	var pg *pgconn.PgError
	return errors.As(err, &pg) && pg.Code == sqlState || IsMySQLError(err, number)
}

// says serves SQLite, which has one code for all errors in a statement.
func says(err error, text string) bool { return err != nil && strings.Contains(err.Error(), text) }
