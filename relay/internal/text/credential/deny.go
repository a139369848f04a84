package credential

import (
	"regexp"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/width"
)

// otherSyntax finds regular expressions, shell braces and SQL wildcards. "app.*" is a prefix, and "ids[0]" a name.
var otherSyntax = regexp.MustCompile(`^\^|.\$$|^%|%$|\\|(?:^|[-_])\.\*|\.\+|\[\^|\[[^]]*\w-\w[^]]*\]|\(.*\|.*\)|\{.*,.*\}`)

// OtherSyntax reports whether an entry of a deny list is a kind of pattern that Match would take literally.
func OtherSyntax(entry string) bool { return otherSyntax.MatchString(entry) }

// Expand returns the entries of a deny list, each followed by the names that were written inside it, as in
// "cookie, x-api-key" or "Authorization:". The entry itself stays, because Kafka allows any header name.
func Expand(entries []string) []string {
	patterns, seen := entries[:0:0], map[string]bool{}
	for _, entry := range entries {
		names := []string{entry}
		for part := range strings.FieldsFuncSeq(width.Fold.String(entry), func(r rune) bool { return strings.ContainsRune(",;|、\n", r) }) {
			names = append(names, part)
			// "Trace Id" is one name.
			if words := strings.Fields(part); strings.ContainsAny(part, "*-_") || slices.ContainsFunc(words, Is) {
				names = append(names, words...)
			}
		}
		for i, name := range names {
			if i > 0 {
				name = strings.TrimFunc(name, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune("\"'`“”‘’:\u200b", r) })
			}
			if !seen[name] && strings.Trim(name, "-") != "" {
				patterns, seen[name] = append(patterns, name), true
			}
		}
	}
	return patterns
}
