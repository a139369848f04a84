// Package spelling finds the name that a user probably meant.
package spelling

import (
	"strings"

	"github.com/hbollon/go-edlib"
)

// Nearest returns the candidate that is most like name, or "" when none is near: at most a third of its letters, and
// no more than four, have to change. Case and the choice between "_", "-" and "." do not count.
func Nearest(name string, candidates []string) string {
	if len(name) > 64 { // The comparison takes quadratic time, and the name may be a whole pasted file.
		return ""
	}
	best, bestDistance := "", 0
	plain := Plain(name)
	for _, c := range candidates {
		d := Distance(plain, Plain(c))
		if d <= min(4, max(1, len(c)/3)) && (best == "" || d < bestDistance) {
			best, bestDistance = c, d
		}
	}
	return best
}

var separators = strings.NewReplacer("-", "_", ".", "_")

// Plain gives the spellings of a name one form.
func Plain(s string) string { return separators.Replace(strings.ToLower(s)) }

// Distance counts the letters that are added, left out, changed, or swapped with their neighbor.
func Distance(a, b string) int { return edlib.OSADamerauLevenshteinDistance(a, b) }
