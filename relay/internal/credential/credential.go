// Package credential recognizes headers that look like credentials, by name alone.
package credential

import (
	"strconv"
	"strings"
)

// Patterns serve both detection and the deny list that config init writes. Each ends in a lowercase letter.
var Patterns = []string{
	"authorization", "*-authorization", "*_authorization", "cookie", "*-cookie", "*_cookie", "cookies",
	"*token", "*secret", "*password", "*passwd", "*credential", "*credentials", "*jwt", "*bearer", "*auth", "*authentication",
	"*api-key", "*api_key", "*apikey", "*access-key", "*access_key", "*accesskey",
	"*secret-key", "*secret_key", "*secretkey", "*private-key", "*private_key", "*privatekey",
}

// byLastLetter keeps Is cheap: it runs for every header of every event.
var byLastLetter = func() (index [32][]string) {
	for _, p := range Patterns {
		i := lastLetter(p)
		index[i] = append(index[i], p)
	}
	return index
}()

// lastLetter is the same for both cases of an ASCII letter.
func lastLetter(s string) byte { return s[len(s)-1] % 32 }

// Is reports whether a header's name matches Patterns.
func Is(name string) bool { return name != "" && Match(byLastLetter[lastLetter(name)], name) }

// Match reports whether a name matches any pattern, ignoring case. A pattern may start or end with the wildcard *.
func Match(patterns []string, name string) bool {
	for _, p := range patterns {
		p, anyStart := strings.CutPrefix(p, "*")
		p, anyEnd := strings.CutSuffix(p, "*")
		first, last := 0, len(name)-len(p) // offsets at which p may occur
		if !anyEnd {
			first = max(last, 0)
		}
		if !anyStart {
			last = min(last, 0)
		}
		for i := first; i <= last; i++ {
			if strings.EqualFold(name[i:i+len(p)], p) {
				return true
			}
		}
	}
	return false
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
		if items[i] = p; p[0] == '*' {
			items[i] = strconv.Quote(p)
		}
	}
	return "[" + strings.Join(items, ", ") + "]"
}
