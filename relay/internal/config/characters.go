package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// lookalikes arrive with text copied from web pages or typed with an input method.
var lookalikes = map[rune]string{
	'\u00a0': "a no-break space", '\u202f': "a narrow no-break space", '\u2002': "an en space",
	'\u2003': "an em space", '\u2009': "a thin space", '\u3000': "an ideographic space",
	'\u200b': "a zero-width space", '\u2060': "a word joiner", '\ufeff': "a byte order mark",
	'\u00ad': "a soft hyphen", '\u200e': "a left-to-right mark", '\u2013': "an en dash",
	'\uff1a': "a full-width colon", '\uff0c': "a full-width comma", '\u2018': "a curly quote", '\u201c': "a curly quote",
}

// beforeValue matches the part of a line that is YAML syntax: indentation, key and colon.
var beforeValue = regexp.MustCompile(`^[ -]*[\w.]* *:?$`)

// explainLookalikes names such characters in a file that failed to load. They are legal in values,
// so there they are only mentioned on a line that has a problem.
func explainLookalikes(problems Problems, text []byte) Problems {
	var where Origin
	failed := map[int]bool{}
	for _, p := range problems {
		if p.Where.rank == rankFile {
			where, failed[p.Where.Line] = p.Where, true
		}
	}
	if len(failed) == 0 {
		return problems
	}
	var found Problems
	explained := map[int]bool{}
	for i, line := range strings.Split(string(text), "\n") {
		line, _, _ = strings.Cut(line, "#")
		runes := []rune(line)
		at := slices.IndexFunc(runes, func(r rune) bool { return lookalikes[r] != "" })
		if at < 0 {
			continue
		}
		where.Line, where.Column = i+1, at+1
		explained[where.Line] = beforeValue.MatchString(string(runes[:at]))
		if explained[where.Line] || failed[where.Line] {
			found = append(found, ProblemAt(where, "", fmt.Sprintf("contains %s (%U)", lookalikes[runes[at]], runes[at]),
				diagnosis.Say("delete it or retype it as plain ASCII")))
		}
	}
	return append(slices.DeleteFunc(problems, func(p Problem) bool { return explained[p.Where.Line] }), found...)
}
