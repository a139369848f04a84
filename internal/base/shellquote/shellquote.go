// Package shellquote quotes the arguments of commands that users paste into a shell.
package shellquote

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
)

// plain excludes a leading "=", which zsh expands.
var plain = regexp.MustCompile(`^[\pL\pN_./+,:@%-][\pL\pN_./+,:@%=-]*$`)

// Word quotes s as one argument. Unprintable characters would not survive copying and pasting,
// so they are escaped with $'…', which needs bash, zsh or ksh.
func Word(s string) string {
	if plain.MatchString(s) {
		return s
	}
	if !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
	}
	var escaped strings.Builder
	for _, b := range []byte(s) {
		if b < ' ' || b > '~' || b == '\'' || b == '\\' || b == '!' {
			fmt.Fprintf(&escaped, `\%03o`, b)
		} else {
			escaped.WriteByte(b)
		}
	}
	return "$'" + escaped.String() + "'"
}

// Operand is Word for a positional argument, which must come last: one that looks like a flag is put after "--".
func Operand(s string) string {
	if strings.HasPrefix(s, "-") {
		return "-- " + Word(s)
	}
	return Word(s)
}

// Join quotes each word and joins them with spaces.
func Join(words []string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = Word(word)
	}
	return strings.Join(quoted, " ")
}
