// Package credential recognizes headers that look like credentials, by name alone.
package credential

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

// Patterns are the names that only suggest a credential, since they also match such names as page-token. They are
// published unless a deny list has them, as the one that config init writes does.
var Patterns = []string{"*token", "*auth", "*authentication"}

// Is reports whether a header may be a credential.
func Is(name string) bool { return Unmistakable(name) || Match(Patterns, name) }

// Match reports whether a name matches any pattern, ignoring case and spaces around the name. In a pattern, * stands
// for any text and ? for any character.
func Match(patterns []string, name string) bool {
	trimmed := strings.TrimSpace(name)
	for _, p := range patterns {
		// Most patterns are suffixes, and this runs for every header of every event.
		if suffix, ok := strings.CutPrefix(p, "*"); ok && isPlain(suffix) {
			if len(trimmed) >= len(suffix) && strings.EqualFold(trimmed[len(trimmed)-len(suffix):], suffix) {
				return true
			}
		} else if matches(p, trimmed) || p == name {
			return true
		}
	}
	return false
}

func isPlain(s string) bool { return strings.IndexByte(s, '*') < 0 && strings.IndexByte(s, '?') < 0 }

func matches(pattern, name string) bool {
	var afterStar, retry string // where to go on if what follows the last * does not match here
	for star := false; name != ""; {
		p, pSize := utf8.DecodeRuneInString(pattern)
		_, nSize := utf8.DecodeRuneInString(name)
		switch {
		case p == '*':
			pattern = pattern[1:]
			afterStar, retry, star = pattern, name, true
		case pSize > 0 && (p == '?' || strings.EqualFold(pattern[:pSize], name[:nSize])):
			pattern, name = pattern[pSize:], name[nSize:]
		case star:
			_, skipped := utf8.DecodeRuneInString(retry)
			retry = retry[skipped:]
			pattern, name = afterStar, retry
		default:
			return false
		}
	}
	return strings.Trim(pattern, "*") == ""
}

// Display returns a header's value for output, or a placeholder if it is a credential or denied.
func Display(deny []string, name string, value []byte) string {
	if Is(name) || Match(deny, name) {
		return "***"
	}
	return string(value)
}

// YAML returns Patterns as a flow sequence.
func YAML() string {
	items := make([]string, len(Patterns))
	for i, p := range Patterns {
		items[i] = strconv.Quote(p)
	}
	return "[" + strings.Join(items, ", ") + "]"
}
