package console

import (
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

// Diagnoses and errors are written for a terminal: in lower case, with a line for each remedy, and with names quoted as Go quotes
// them. These functions make them read like the rest of a page. An event's stored error is not changed, because the filters match it exactly.

var (
	// firstWord matches an ordinary word. A setting, a path or a flag has other characters, and must keep its case.
	firstWord = regexp.MustCompile(`^[a-z]+(?:'s)?(?:[,:;]?(?: |$))`)
	// programs keep their case.
	programs = regexp.MustCompile(`^(?:postrider|psql|mysql|mariadb|kubectl|helm|export|openssl|pgx|sqlite3) `)
	goQuoted = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
)

// isProse reports whether a line begins with an ordinary word.
func isProse(line diagnosis.Text) bool {
	return line.Begins(diagnosis.Prose) && firstWord.MatchString(line[0].Text) && !programs.MatchString(line[0].Text)
}

// capitalize changes only the prose that begins a line, because users copy commands and SQL.
func capitalize(text diagnosis.Text) diagnosis.Text {
	lines := text.Split("\n")
	for i, line := range lines {
		if !line.Begins(diagnosis.Prose) {
			continue
		}
		prose := goQuoted.ReplaceAllStringFunc(line[0].Text, unescapeQuotes)
		if isProse(line) {
			prose = strings.ToUpper(prose[:1]) + prose[1:]
		}
		lines[i] = diagnosis.Say(prose).Then(line[1:])
	}
	return diagnosis.Join(lines, "\n")
}

// asSentences is capitalize for a stored text.
func asSentences(text string) string { return capitalize(advice.Parse(text)).String() }

// clipSteps is clipText for steps.
func clipSteps(limit int, text diagnosis.Text) (clipped diagnosis.Text) {
	for _, step := range text {
		short := clipText(limit, step.Text)
		if clipped = clipped.Append(diagnosis.Step{Form: step.Form, Text: short}); short != step.Text {
			break
		}
		limit -= utf8.RuneCountInString(short)
	}
	return clipped
}

// unescapeQuotes gives a text with quotes inside another kind of quotes around it.
func unescapeQuotes(quoted string) string {
	if quoted[0] != '"' || !strings.Contains(quoted[:len(quoted)-1], `\"`) {
		return quoted
	}
	return "“" + strings.NewReplacer(`\\`, `\`, `\"`, `"`).Replace(quoted[1:len(quoted)-1]) + "”"
}
