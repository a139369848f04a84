package binlog

import (
	"slices"
	"strings"
)

// token is a word, a quoted name or a punctuation mark. String literals and comments are not tokens.
type token struct {
	text   string
	quoted bool
}

func isWordByte(c byte) bool {
	return c == '_' || c == '$' || c >= 0x80 || '0' <= c && c <= '9' || 'a' <= c|0x20 && c|0x20 <= 'z'
}

// tokenize takes double quotes for ANSI_QUOTES, and executable comments for code.
func tokenize(sql string) (tokens []token) {
	for sql != "" {
		n := 1
		switch c := sql[0]; {
		case c <= ' ':
		case strings.HasPrefix(sql, "/*!"), strings.HasPrefix(sql, "/*M!"):
			n = len(sql) - len(strings.TrimLeft(sql[strings.IndexByte(sql, '!')+1:], "0123456789"))
		case strings.HasPrefix(sql, "*/"):
			n = 2
		case strings.HasPrefix(sql, "/*"):
			_, rest, _ := strings.Cut(sql[2:], "*/")
			n = len(sql) - len(rest)
		case c == '#', strings.HasPrefix(sql, "--") && (len(sql) == 2 || sql[2] <= ' '):
			_, rest, _ := strings.Cut(sql, "\n")
			n = len(sql) - len(rest)
		case c == '`' || c == '"' || c == '\'':
			var text string
			if text, n = unquote(sql); c != '\'' {
				tokens = append(tokens, token{text, true})
			}
		default:
			for isWordByte(c) && n < len(sql) && isWordByte(sql[n]) {
				n++
			}
			tokens = append(tokens, token{text: sql[:n]})
		}
		sql = sql[n:]
	}
	return tokens
}

// unquote returns the contents of the quotes that sql starts with, and their length in sql.
func unquote(sql string) (text string, n int) {
	quote := sql[:1]
	for n = 1; n < len(sql); n++ {
		switch {
		case sql[n] == '\\' && quote != "`", strings.HasPrefix(sql[n:], quote+quote):
			n++
		case sql[n] == quote[0]:
			return strings.ReplaceAll(sql[1:n], quote+quote, quote), n + 1
		}
	}
	return sql[1:], len(sql)
}

// statement reads the tokens of a statement that the server has accepted, so it checks no grammar.
type statement struct {
	tokens []token
	name   func(schema, table string) tableName // schema is "" for the session's
}

// accept consumes a sequence of keywords if the statement continues with all of them.
func (s *statement) accept(keywords string) bool {
	rest := s.tokens
	for word := range strings.FieldsSeq(keywords) {
		if len(rest) == 0 || rest[0].quoted || !strings.EqualFold(rest[0].text, word) {
			return false
		}
		rest = rest[1:]
	}
	s.tokens = rest
	return true
}

// skip consumes any of the keywords, in any order.
func (s *statement) skip(keywords ...string) {
	for slices.ContainsFunc(keywords, s.accept) {
	}
}

func (s *statement) word() (text string) {
	if len(s.tokens) > 0 {
		text, s.tokens = s.tokens[0].text, s.tokens[1:]
	}
	return text
}

func (s *statement) table() tableName {
	first := s.word()
	if s.accept(".") {
		return s.name(first, s.word())
	}
	return s.name("", first)
}

// seek consumes the statement up to and including the keywords, or else to its end.
func (s *statement) seek(keywords string) bool {
	for !s.accept(keywords) {
		if len(s.tokens) == 0 {
			return false
		}
		s.word()
	}
	return true
}

type changeKind int

const (
	renamed   changeKind = iota // table became other
	created                     // without rows, or with rows that are logged
	truncated                   // all of its rows
	filled                      // table or its partition got rows that are not logged, from other if that is set
	dropped                     // table, or every table of table.schema
	viewed                      // table is now a view
)

// change is something that a DDL statement does to a table.
type change struct {
	kind         changeKind
	table, other tableName
	partition    string
}

// changes lists the effects of a DDL statement on which rows are found under a name. With logged, the rows of
// CREATE TABLE ... SELECT follow as row events.
func (s *statement) changes(logged bool) (list []change) {
	switch {
	case s.accept("RENAME TABLE"), s.accept("RENAME TABLES"):
		for s.accept("IF EXISTS"); len(s.tokens) > 0; s.seek(",") {
			if from := s.table(); s.seek("TO") {
				list = append(list, change{kind: renamed, table: from, other: s.table()})
			}
		}
	case s.accept("DROP DATABASE"), s.accept("DROP SCHEMA"):
		s.accept("IF EXISTS")
		list = append(list, change{kind: dropped, table: s.name(s.word(), "")})
	case s.accept("DROP TABLE"), s.accept("DROP TABLES"):
		for s.accept("IF EXISTS"); len(s.tokens) > 0; s.seek(",") {
			list = append(list, change{kind: dropped, table: s.table()})
		}
	case s.accept("TRUNCATE"):
		s.accept("TABLE")
		list = append(list, change{kind: truncated, table: s.table()})
	case s.accept("CREATE"):
		return s.create(logged)
	case s.accept("ALTER"):
		if s.skip("ONLINE", "IGNORE"); s.accept("TABLE") {
			s.accept("IF EXISTS")
			return s.alter(s.table())
		}
	}
	return list
}

func (s *statement) create(logged bool) []change {
	s.accept("OR REPLACE")
	switch {
	case s.accept("TABLE"):
		existing := s.accept("IF NOT EXISTS")
		table := s.table()
		if !logged && s.seek("SELECT") {
			return []change{{kind: created, table: table}, {kind: filled, table: table}}
		}
		if existing { // it may have been there, with rows
			return []change{{kind: created, table: table}}
		}
		return []change{{kind: created, table: table}, {kind: truncated, table: table}}
	case s.accept("ALGORITHM") && s.seek("VIEW"): // the server logs every view with its algorithm
		s.accept("IF NOT EXISTS")
		return []change{{kind: viewed, table: s.table()}}
	}
	return nil
}

func (s *statement) alter(table tableName) (list []change) {
	for len(s.tokens) > 0 {
		switch {
		case s.accept("RENAME COLUMN"), s.accept("RENAME INDEX"), s.accept("RENAME KEY"):
		case s.accept("RENAME"):
			s.skip("TO", "AS", "=")
			list = append(list, change{kind: renamed, table: table, other: s.table()})
		case s.accept("EXCHANGE PARTITION"):
			partition := s.word()
			s.accept("WITH TABLE")
			other := s.table()
			list = append(list, change{filled, table, other, partition}, change{kind: filled, table: other})
		case s.accept("CONVERT TABLE"):
			other := s.table()
			s.accept("TO PARTITION")
			list = append(list, change{filled, table, other, s.word()}, change{kind: dropped, table: other})
		case s.accept("IMPORT TABLESPACE"), s.accept("IMPORT PARTITION"):
			list = append(list, change{kind: filled, table: table})
		default:
			s.word()
		}
	}
	return list
}

// writes returns the names through which a statement that changes rows could run a trigger, a view or a function.
// ok is false for any other statement.
func (s *statement) writes() (names []tableName, ok bool) {
	if s.accept("SET STATEMENT") {
		s.seek("FOR")
	}
	all := s.tokens
	nameAt := func(i int) tableName {
		if i >= 2 && all[i-1] == (token{text: "."}) {
			return s.name(all[i-2].text, all[i].text)
		}
		return s.name("", all[i].text)
	}
	switch {
	case s.accept("INSERT"), s.accept("REPLACE"): // the other tables are only read
		s.skip("LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED", "IGNORE", "INTO")
		names = append(names, s.table())
		for i, t := range all[1:] {
			if t == (token{text: "("}) {
				names = append(names, nameAt(i))
			}
		}
	case slices.ContainsFunc([]string{"UPDATE", "DELETE", "WITH", "SELECT", "DO", "LOAD"}, s.accept):
		for i := range all {
			names = append(names, nameAt(i))
		}
	default:
		return nil, false
	}
	return names, true
}
