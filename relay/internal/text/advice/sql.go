package advice

import (
	"regexp"
	"strings"
)

// statement matches quoted text, or the start of an SQL statement. Messages put one at the end of its line, alone or
// after a colon.
var statement = regexp.MustCompile(quoted + `|(?:^|[:;] )((?:ALTER|BEGIN;|CALL|CREATE|DELETE FROM|DROP|GRANT|KILL|SELECT|SET|UPDATE) )`)

// cutSQL splits a line before its first statement. sql is empty if it has none.
func cutSQL(line string) (prose, sql string) {
	for _, m := range statement.FindAllStringSubmatchIndex(line, -1) {
		if start := m[2]; start >= 0 {
			return line[:start], line[start:]
		}
	}
	return line, ""
}

// IsSQL reports whether a line of Steps is a statement.
func IsSQL(line string) bool {
	prose, sql := cutSQL(line)
	return prose == "" && sql != ""
}

// EndSQL adds the semicolon to a statement at the end of a text that must stay on one line.
func EndSQL(line string) string {
	parts := strings.Split(line, "; ")
	last := parts[len(parts)-1]
	if _, sql := cutSQL(last); sql == "" || strings.HasSuffix(sql, ";") || strings.Contains(sql, "\n") {
		return line
	}
	return line + ";"
}

// Steps splits remedies into lines, and gives each SQL statement a line of its own and a semicolon. The words before a
// statement do not become a comment, because they often state a condition, and pasting both must not skip it.
func Steps(remedies string) []string {
	steps := []string{}
	for line := range strings.SplitSeq(remedies, "\n") {
		prose, sql := cutSQL(line)
		if prose != "" {
			steps = append(steps, strings.TrimSuffix(prose, " "))
		}
		if sql != "" && !strings.HasSuffix(sql, ";") && !strings.Contains(sql, "; -- ") {
			sql += ";"
		}
		if sql != "" {
			steps = append(steps, sql)
		}
	}
	return steps
}
