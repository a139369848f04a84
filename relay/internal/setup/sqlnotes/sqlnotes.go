// Package sqlnotes corrects the comments of released migrations for schema print, since the files cannot change.
package sqlnotes

import "regexp"

// corrections match only whole comment lines, so the statements stay as they are.
var corrections = []struct {
	stale *regexp.Regexp
	with  string
}{
	{regexp.MustCompile(`(?m)^(-- Postrider's \w+ on PostgreSQL) 15 `), "$1 13 "},
	{regexp.MustCompile(`(?m)^(-- .*) A service that\n-- prefers json, .*`), "$1\n-- For a json, jsonb or text column, print this file with --payload."},
	{regexp.MustCompile(`(?m)^-- A service that prefers JSON .*`), "-- For a JSON or text column, print this file with --payload."},
	{regexp.MustCompile(`(?m)^(-- Marking an event as sent must be a heap-only \(HOT\) update), for .*\n(?:-- .*\n)+`),
		"$1. Do not index status, updated_at,\n-- sent_at or the kafka_ columns, or use them in an index's WHERE clause, and keep the fillfactor.\n"},
	{regexp.MustCompile(`(?m)^-- Every business transaction pays .*\n(?:-- .*\n)+`),
		"-- status is NEW, SENDING, SENT, FAILED or DEAD. It has no CHECK, which would slow every insert.\n"},
	{regexp.MustCompile(`(?m)^-- Events of the services, .*\n`), "$0-- next_retry_at is also set for a scheduled event: it holds the time at which the event is due.\n"},
}

// Correct returns the SQL with its comments brought up to date.
func Correct(sql string) string {
	for _, c := range corrections {
		sql = c.stale.ReplaceAllString(sql, c.with)
	}
	return sql
}
