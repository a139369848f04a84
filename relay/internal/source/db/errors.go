package db

import (
	"strings"

	"github.com/postrider/postrider/internal/base/pgerror"
)

// Denied reports whether err is a missing privilege on a table or a column.
func Denied(err error) bool { return SQLState(err) == "42501" || IsMySQLError(err, 1142, 1143) }

// NoTable reports whether err says that a table does not exist.
func NoTable(err error) bool {
	return SQLState(err) == "42P01" || IsMySQLError(err, 1146) || says(err, "no such table")
}

// NoColumn reports whether err says that a column does not exist.
func NoColumn(err error) bool {
	return SQLState(err) == "42703" || IsMySQLError(err, 1054) || says(err, "no column named")
}

// SQLState returns the code of a PostgreSQL error, and "" for any other error.
func SQLState(err error) string { return pgerror.Of(err).Code }

// says serves SQLite, which has one code for all errors in a statement.
func says(err error, text string) bool { return err != nil && strings.Contains(err.Error(), text) }
