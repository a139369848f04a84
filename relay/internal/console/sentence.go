package console

import (
	"regexp"
	"strings"

	"github.com/postrider/postrider/relay/internal/text/advice"
)

// Diagnoses and errors are written for a terminal: in lower case, with a line for each remedy, and with names quoted as Go quotes
// them. These functions make them read like the rest of a page. An event's stored error is not changed, because the filters match it exactly.

var (
	// firstWord matches an ordinary word. A setting, a path or a flag has other characters, and must keep its case.
	firstWord = regexp.MustCompile(`^[a-z]+(?:'s)?(?:[,:;]?(?: |$))`)
	// programs begin lines that users copy.
	programs = regexp.MustCompile(`^(?:postrider|psql|mysql|mariadb|kubectl|helm|export|openssl|pgx|sqlite3) `)
	// quotedOrCommand also matches a command at the end of a line, so that its quotes are passed over.
	quotedOrCommand = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\bpostrider .*`)
)

// isProse reports whether a line begins with an ordinary word, and not with a command or SQL.
func isProse(line string) bool { return firstWord.MatchString(line) && !programs.MatchString(line) }

// asSentences leaves commands and SQL as they are, because users copy them.
func asSentences(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if programs.MatchString(line) || advice.IsSQL(line) {
			continue
		}
		if isProse(line) {
			line = strings.ToUpper(line[:1]) + line[1:]
		}
		lines[i] = quotedOrCommand.ReplaceAllStringFunc(line, unescapeQuotes)
	}
	return strings.Join(lines, "\n")
}

// unescapeQuotes gives a text with quotes inside another kind of quotes around it.
func unescapeQuotes(quoted string) string {
	if quoted[0] != '"' || !strings.Contains(quoted[:len(quoted)-1], `\"`) {
		return quoted
	}
	return "“" + strings.NewReplacer(`\\`, `\`, `\"`, `"`).Replace(quoted[1:len(quoted)-1]) + "”"
}
