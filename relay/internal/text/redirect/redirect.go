// Package redirect keeps an operator's choice of topic in the last error of an event whose table has no column for it.
// The note outlasts failures, a discard and the sending of the event.
package redirect

import (
	"fmt"
	"regexp"
	"strings"
)

// discarded is the only text that may precede a note. The rest of an error can quote the event's own fields.
const discarded = "discarded: "

// Note starts the last error of an event that is to be sent to a topic.
func Note(topic string) string { return "redirected to topic " + topic }

var note = regexp.MustCompile(`^(` + discarded + `)?redirected to topic ([\w.-]+): `)

// Topic returns the topic of a last error that has a Note, or "".
func Topic(lastError string) string {
	if m := note.FindStringSubmatch(lastError); m != nil {
		return m[2]
	}
	return ""
}

// With returns the last error with a note for the topic, in place of any that it has.
func With(lastError, topic string) string {
	rest, isDiscarded := strings.CutPrefix(note.ReplaceAllString(lastError, "$1"), discarded)
	if isDiscarded {
		return discarded + Note(topic) + ": " + rest
	}
	return Note(topic) + ": " + rest
}

// Noted is the SQL condition that a last error has a Note.
func Noted(lastError string) string {
	return fmt.Sprintf("(%[1]s LIKE '%[2]s%%' OR %[1]s LIKE '%[3]s%[2]s%%')", lastError, Note(""), discarded)
}
