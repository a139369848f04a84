package advice

import (
	"regexp"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// keywords cannot be used unquoted everywhere in PostgreSQL or SQLite. MySQL's backticks need no escapes in a log.
const keywords = " add all alter analyse analyze and any array as asc asymmetric authorization autoincrement between bigint binary bit" +
	" boolean both case cast char character check coalesce collate collation column commit concurrently constraint create cross dec" +
	" decimal default deferrable delete desc distinct do drop else end escape except exists extract false fetch float for foreign" +
	" freeze from full grant greatest group grouping having if ilike in index initially inner inout insert int integer intersect" +
	" interval into is isnull join lateral leading least left like limit localtime localtimestamp merge_action national natural" +
	" nchar none normalize not nothing notnull null nullif numeric offset on only or order out outer overlaps overlay placing" +
	" position precision primary raise real references returning right row select session_user set setof similar smallint some" +
	" substring symmetric system_user table tablesample then time timestamp to trailing transaction treat trim true union unique" +
	" update user using values varchar variadic verbose when where window with "

var (
	// quotedSQL matches a string or a quoted name.
	quotedSQL     = regexp.MustCompile("'[^']*'|`[^`]*`" + `|(?:"[^"]*")+`)
	plainName     = regexp.MustCompile(`^[a-z_][a-z0-9_]*$`)
	keywordFamily = regexp.MustCompile(`^(current_|json|xml)`)
)

// unquoteNames removes the quotes that the statements in a text do not need, and reports whether any double quote is
// left in them.
func unquoteNames(text diagnosis.Text) (_ diagnosis.Text, quotesLeft bool) {
	text = text.Map(diagnosis.Statement, func(sql string) string {
		sql = quotedSQL.ReplaceAllStringFunc(sql, func(found string) string {
			name := found[1 : len(found)-1]
			if found[0] != '"' || !plainName.MatchString(name) || keywordFamily.MatchString(name) || strings.Contains(keywords, " "+name+" ") {
				return found
			}
			return name
		})
		quotesLeft = quotesLeft || strings.Contains(sql, `"`)
		return sql
	})
	return text, quotesLeft
}
