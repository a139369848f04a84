package advice

import (
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// EndSQL adds the semicolon to a statement at the end of a text that must stay on one line.
func EndSQL(text diagnosis.Text) diagnosis.Text {
	last := len(text) - 1
	if last < 0 || text[last].Form != diagnosis.Statement || strings.HasSuffix(text[:last].String(), "\n") {
		return text
	}
	if sql := text[last].Text; strings.HasSuffix(sql, ";") || strings.Contains(sql, "; -- ") {
		return text
	}
	return text[:last].SQL(text[last].Text + ";")
}

// Lines splits remedies into lines, and gives each SQL statement a line of its own and a semicolon. The words before a
// statement do not become a comment, because they often state a condition, and pasting both must not skip it.
func Lines(remedies diagnosis.Text) []diagnosis.Text {
	lines := []diagnosis.Text{}
	for _, line := range remedies.Split("\n") {
		var sql diagnosis.Text
		if i := slices.IndexFunc(line, func(s diagnosis.Step) bool { return s.Form == diagnosis.Statement }); i >= 0 {
			line, sql = line[:i], diagnosis.SQL(line[i:].String())
		}
		if last := len(line) - 1; last >= 0 {
			lines = append(lines, line[:last].Append(diagnosis.Step{Form: line[last].Form, Text: strings.TrimSuffix(line[last].Text, " ")}))
		}
		if sql != nil {
			lines = append(lines, EndSQL(sql))
		}
	}
	return lines
}

// HintFix puts each remedy of a failure's hint on its own line. A hint has the format in which last_error stores it.
func HintFix(hint diagnosis.Text) diagnosis.Text { return diagnosis.Join(hint.Split("; "), "\n") }
