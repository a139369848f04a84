package cascade

import (
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/outbox"
)

const tableName = "[\\pL\\pN_$.\"`]"

var (
	// deleteStatement captures the table of a DELETE, a TRUNCATE or a MERGE that deletes. MySQL may name tables before FROM.
	deleteStatement = regexp.MustCompile(strings.ReplaceAll(`(?i)\b(?:`+
		`DELETE\s+(?:(?:LOW_PRIORITY|QUICK|IGNORE)\s+)*(?:@+\*?(?:\s*,\s*@+\*?)*\s+)?FROM\s+(?:ONLY\s+)?(@*)|`+
		`TRUNCATE\s+(?:TABLE\s+)?(?:ONLY\s+)?(@+|[%'])|`+
		`MERGE\s+INTO\s+(?:ONLY\s+)?(@*)[^;]*?\bTHEN\s+DELETE\b)`, "@", tableName))
	onDelete = regexp.MustCompile(`(?i)\bDELETE\s+ON\b`)

	// runsText matches PL/pgSQL that may execute a string, or pass it to a routine that does.
	runsText = regexp.MustCompile(`(?i)\b(EXECUTE|CALL)\b|\bDO\s+('|LANGUAGE)|(\b(PERFORM|SELECT|FROM|IF)\s|=)\s*[\w."]+\s*\(`)
	// builtInCall matches calls that are common in triggers and execute nothing.
	builtInCall = regexp.MustCompile(`(?i)\b(pg_notify|now|clock_timestamp|format|concat|coalesce|(row_)?to_jsonb?|jsonb?_build_object)\s*\(`)
	// raiseMessage matches RAISE up to the end of its masked message.
	raiseMessage = regexp.MustCompile(`(?i)\bRAISE\s+(\w+\s+)?'+`)
	// spansStatements matches a string that may really be the code between two strings.
	spansStatements = regexp.MustCompile(`(?i);|\b(THEN|DO)\b`)
)

// Each pattern matches a comment (group 1), a string (2), a quoted name (3), or a quote that is never closed (4).
// Block comments and dollar quotes match only their opening. Words match so that no token starts inside one.
var (
	postgresToken = regexp.MustCompile(`(?s)(--[^\r\n]*|/\*)|([eE]'(?:[^'\\]|\\.|'')*'|'[^']*'|\$(?:[\pL_][\pL\w]*)?\$)|("[^"]*")|(['"])|[\pL\w$]+`)
	sqliteToken   = regexp.MustCompile(`(--[^\n]*|/\*)|('[^']*')|("[^"]*"|\x60[^\x60]*\x60|\[[^\]]*\])|(['"])`)
	// MySQL executes /*! comments, and its catalog shows 'it''s' as 'it's'.
	mysqlToken  = regexp.MustCompile(`(?s)/\*M?!\d*|(#[^\n]*|--[ \t][^\n]*|/\*)|('(?:[^'\\]|\\.|\b'\b)*'|"(?:[^"\\]|\\.)*")|(\x60[^\x60]*\x60)|(['"])`)
	commentMark = regexp.MustCompile(`/\*|\*/`)
)

// deletedTable returns the first table that the source of a trigger or rule deletes from. The name is empty if it is
// computed. Comments do not count, nor do strings that cannot be executed.
func deletedTable(d outbox.Dialect, source string) (name string, found bool) {
	code, literals, ok := mask(d, source)
	if !ok { // Source that cannot be read is searched whole.
		code, literals = []byte(source), nil
	}
	if d == outbox.SQLite && !onDelete.Match(code) { // Its catalog has no column for a trigger's event.
		return "", false
	}
	executes := false
	if d == outbox.Postgres && ok {
		for _, message := range raiseMessage.FindAllIndex(code, -1) {
			fill(code[message[0]:message[1]], ' ')
		}
		executes = runsText.Match(builtInCall.ReplaceAll(code, nil))
	}
	for _, at := range literals {
		text := source[at[0]:at[1]]
		if executes && code[at[0]] != ' ' || tokenPattern(d) == mysqlToken && spansStatements.MatchString(text) {
			copy(code[at[0]:], text)
		}
	}
	match := deleteStatement.FindSubmatchIndex(code)
	if match == nil {
		return "", false
	}
	for group := range slices.Chunk(match[2:], 2) {
		if group[0] >= 0 {
			name = source[group[0]:group[1]]
		}
	}
	return strings.Trim(strings.TrimSuffix(name, "$$"), "%'"), true
}

func tokenPattern(d outbox.Dialect) *regexp.Regexp {
	switch d {
	case outbox.Postgres:
		return postgresToken
	case outbox.SQLite:
		return sqliteToken
	}
	return mysqlToken
}

// mask overwrites the comments, strings and quoted names in a copy of source, and returns the offsets of the strings.
// It fails if one of them does not end.
func mask(d outbox.Dialect, source string) (code []byte, literals [][2]int, ok bool) {
	code = []byte(source)
	for end := 0; ; {
		m := tokenPattern(d).FindStringSubmatchIndex(source[end:])
		if m == nil {
			return code, literals, true
		}
		start, token := end+m[0], source[end+m[0]:end+m[1]]
		comment, literal, name, unclosed := m[2] >= 0, m[4] >= 0, m[6] >= 0, m[8] >= 0
		rest, closed := source[start+len(token):], !unclosed
		if token == "/*" {
			rest, closed = afterComment(rest, d == outbox.Postgres)
		} else if literal && token[0] == '$' {
			_, rest, closed = strings.Cut(rest, token)
		}
		if !closed {
			return nil, nil, false
		}
		switch end = len(source) - len(rest); {
		case comment, token[0] == '/':
			fill(code[start:end], ' ')
		case literal:
			fill(code[start:end], '\'')
			literals = append(literals, [2]int{start, end})
		case name:
			fill(code[start:end], '"')
		}
	}
}

// afterComment returns what follows the block comment in which text starts.
func afterComment(text string, nested bool) (rest string, closed bool) {
	if !nested {
		_, rest, closed = strings.Cut(text, "*/")
		return rest, closed
	}
	for depth := 1; depth > 0; {
		mark := commentMark.FindStringIndex(text)
		switch {
		case mark == nil:
			return "", false
		case text[mark[0]] == '/':
			depth++
		default:
			depth--
		}
		text = text[mark[1]:]
	}
	return text, true
}

func fill(b []byte, c byte) {
	for i := range b {
		b[i] = c
	}
}
