package state

import (
	"slices"
	"strings"
	"time"
)

// SQL is what a database contributes to the conditions. Its functions take unquoted column names.
type SQL struct {
	Column func(name string) string
	// Value is a status value as a literal that the status column's index can be searched with.
	Value func(text string) string
	// Attempts is the retry count as a number that is never NULL.
	Attempts string

	// Time reads a time column in a form that compares with Now and with other columns.
	Time        func(name string) string
	Now         string
	Plus        func(time string, d time.Duration) string
	HasFraction func(time string) string

	// Due and ClaimExpired stay with the database, because of its index ranges, column precision and daylight saving time.
	Due, ClaimExpired string
}

func all(conditions ...string) string    { return join(conditions, " AND ", "TRUE") }
func either(conditions ...string) string { return join(conditions, " OR ", "FALSE") }

// only is all, but FALSE if any condition is, so that callers can tell that no row meets it.
func only(conditions ...string) string {
	if slices.Contains(conditions, "FALSE") {
		return "FALSE"
	}
	return all(conditions...)
}

// join leaves out the conditions that make no difference, so that statements stay readable.
func join(conditions []string, operator, neutral string) string {
	switch conditions = slices.DeleteFunc(conditions, func(c string) bool { return c == neutral }); len(conditions) {
	case 0:
		return neutral
	case 1:
		return conditions[0]
	}
	return "(" + strings.Join(conditions, operator) + ")"
}
