// Package spelling finds the name that a user probably meant.
package spelling

import "strings"

// Nearest returns the candidate that is most like name, or "" when none is near.
func Nearest(name string, candidates []string) string {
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

// Distance counts the edits between two names: letters put in, left out, changed, or two neighbours
// swapped. Names longer than 64 bytes are as far as can be.
func Distance(a, b string) int {
	if len(a) > 64 || len(b) > 64 {
		return 64
	}
	var before, last, row [65]int
	for j := range len(b) + 1 {
		last[j] = j
	}
	for i := 1; i <= len(a); i++ {
		row[0] = i
		for j := 1; j <= len(b); j++ {
			change := 1
			if a[i-1] == b[j-1] {
				change = 0
			}
			row[j] = min(last[j]+1, row[j-1]+1, last[j-1]+change)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], before[j-2]+1)
			}
		}
		before, last = last, row
	}
	return last[len(b)]
}
