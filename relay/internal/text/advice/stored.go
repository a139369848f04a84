package advice

import (
	"regexp"
	"strings"
)

// storedFailure matches the start of what a relay writes to last_error.
var storedFailure = regexp.MustCompile(`\[[a-z]+\] [A-Z_]+: `)

// SplitStored divides an event's stored error into its cause and its remedies. A relay puts those into the last parentheses, which a
// narrow column may have cut short. Any other text is all cause.
func SplitStored(stored string) (cause string, remedies []string) {
	const note = " (was scheduled)"
	text, _ := strings.CutSuffix(stored, note)
	start := storedFailure.FindStringIndex(text)
	if start == nil {
		return stored, nil
	}
	open, depth := 0, 0
	for i := start[1]; i < len(text); i++ {
		if text[i] == '(' {
			if depth++; depth == 1 {
				open = i
			}
		} else if text[i] == ')' && depth > 0 {
			if depth--; depth == 0 && i < len(text)-1 {
				open = 0
			}
		}
	}
	if open == 0 || text[open-1] != ' ' {
		return stored, nil
	}
	hint := text[open+1:]
	if depth == 0 {
		hint = strings.TrimSuffix(hint, ")")
	}
	return text[:open-1] + stored[len(text):], strings.Split(hint, "; ")
}

// HintFix puts each remedy of a failure's hint on its own line. A hint has the format in which last_error stores it.
func HintFix(hint string) string { return strings.ReplaceAll(hint, "; ", "\n") }
