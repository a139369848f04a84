package credential

import (
	"slices"
	"strings"
)

// unmistakable is the part of Patterns that is withheld by default. The others also match names such as page-token.
var unmistakable = indexByLastLetter([]string{"authorization", "proxy-authorization", "cookie", "set-cookie", "*password", "*secret", "*api-key"})

// Unmistakable reports whether a header is withheld even if no deny list has it.
func Unmistakable(name string) bool { return unmistakable.match(name) }

// Withheld reports whether a row's header stays out of Kafka. deny holds patterns, and allow whole names.
func Withheld(deny, allow []string, name string) bool {
	return (Unmistakable(name) || Match(deny, name)) && !Allowed(allow, name)
}

// Allowed reports whether allow has the name. Like Match, it ignores case and surrounding spaces.
func Allowed(allow []string, name string) bool {
	return slices.ContainsFunc(allow, func(a string) bool { return strings.EqualFold(strings.TrimSpace(a), strings.TrimSpace(name)) })
}
