package state

import "strings"

// DiscardedPrefix starts the last error of a dead row that an operator has discarded. Operators also write it by hand, so
// its case does not matter.
const DiscardedPrefix = "discarded:"

// DiscardNote is the condition that a last error starts with DiscardedPrefix. It is never NULL.
func DiscardNote(lastError string) string {
	return "(lower(coalesce(" + lastError + ", '')) LIKE '" + DiscardedPrefix + "%')"
}

// discarded is the condition that a row is dead and has such a note, or FALSE if the table cannot show both.
func discarded(dead, lastError string, column func(name string) string) string {
	if dead == "FALSE" || lastError == "" {
		return "FALSE"
	}
	return all(dead, DiscardNote(column(lastError)))
}

// HasDiscardNote is DiscardNote for a last error that has been read.
func HasDiscardNote(lastError string) bool {
	return len(lastError) >= len(DiscardedPrefix) && strings.EqualFold(lastError[:len(DiscardedPrefix)], DiscardedPrefix)
}
