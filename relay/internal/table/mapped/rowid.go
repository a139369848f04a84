package mapped

import (
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay"
)

// A row id is the text of the key columns, joined by commas. Binary values are in hexadecimal. In text, "%" is written
// as "%25", a comma as "%2C" and the empty string as "%". SQLite types values rather than columns, so there a blob
// starts with "%x", an integer outside an integer column with "%i", and text inside one with "%t".
//
// Row ids are stored in the companion table and in progress records: the format must not change.

// idsPerStatement keeps a list within the memory limit of MySQL's range optimizer.
const idsPerStatement = 4000

// tuplesPerList bounds a list of composite keys: MySQL 8.0 plans it in time that grows with the square of its length.
const tuplesPerList = 128

// rowsPerStatement is how many rows the relay reads or marks at once. A composite key takes more of the range
// optimizer's memory, and a statement that exceeds it scans the table.
func (s *Store) rowsPerStatement() int {
	if len(s.m.ID) > 1 && s.Engine != outbox.Postgres && s.Engine != outbox.SQLite {
		return tuplesPerList
	}
	return idsPerStatement
}

var (
	idUnescaper  = strings.NewReplacer("%2C", ",", "%25", "%")
	arrayEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)
)

// rowID is the expression for a row's relay.RowID.
func (s *Store) rowID() string {
	if s.Engine == outbox.MySQL {
		return s.exact("CONCAT(" + join(s.m.ID, ", ',', ", s.idPart) + ")")
	}
	return s.exact(join(s.m.ID, " || ',' || ", s.idPart))
}

func (s *Store) idPart(column string) string {
	c := s.col(column)
	text := s.exact(s.asText(c))
	escaped := fmt.Sprintf("coalesce(nullif(replace(replace(%s, '%%', '%%25'), ',', '%%2C'), ''), '%%')", text)
	switch k := s.kind(column); {
	case k == kindInteger && s.Engine == outbox.SQLite:
		return fmt.Sprintf("CASE typeof(%s) WHEN 'integer' THEN %s WHEN 'text' THEN '%%t' || %s END", c, text, escaped)
	case k == kindInteger:
		return text
	case s.Engine == outbox.SQLite:
		return fmt.Sprintf("CASE typeof(%[1]s) WHEN 'blob' THEN '%%x' || hex(%[1]s) WHEN 'integer' THEN '%%i' || %[1]s WHEN 'text' THEN %[2]s END", c, escaped)
	case k == kindUUID:
		return text
	case k == kindInstant:
		return s.exact(s.utcText(column, c))
	case k == kindBinary:
		escaped = "coalesce(nullif(" + s.pick("encode("+c+", 'hex')", "LOWER(HEX("+c+"))", "") + ", ''), '%')"
	}
	return "CASE WHEN " + c + " IS NOT NULL THEN " + escaped + " END"
}

// rowsIn is the condition for the given rows, in a form that the key's index serves. It ignores ids that this table
// cannot have, such as those in progress records from before a change of the mapping.
func (s *Store) rowsIn(rows []relay.RowID) string {
	kinds := make([]kind, len(s.m.ID))
	for i, column := range s.m.ID {
		kinds[i] = s.kind(column)
	}
	keys := make([][]string, 0, len(rows))
	for _, row := range rows {
		key := strings.Split(string(row), ",")
		valid := len(key) == len(kinds)
		for i := 0; valid && i < len(key); i++ {
			key[i], valid = s.idLiteral(kinds[i], key[i])
		}
		if valid {
			keys = append(keys, key)
		}
	}
	columns := "(" + join(s.m.ID, ", ", s.col) + ")"
	values := func(i int) string { return join(keys, ",", func(key []string) string { return key[i] }) }
	switch {
	case len(keys) == 0:
		return "FALSE"
	case s.Engine == outbox.Postgres && len(kinds) == 1:
		return columns + " = ANY (" + s.literal("{"+values(0)+"}") + ")"
	case s.Engine == outbox.Postgres:
		arrays := make([]string, len(kinds))
		for i, column := range s.m.ID {
			arrays[i] = s.literal("{"+values(i)+"}") + "::" + s.column(column).FullType + "[]"
		}
		return columns + " IN (SELECT * FROM unnest(" + strings.Join(arrays, ", ") + "))"
	case len(kinds) == 1:
		return columns + " IN (" + values(0) + ")"
	case s.needsConversion(rows):
		return "(" + join(keys, " OR ", func(key []string) string {
			for i, column := range s.m.ID {
				key[i] = s.col(column) + " = " + key[i]
			}
			return strings.Join(key, " AND ")
		}) + ")"
	}
	tuples := func(keys [][]string) string {
		return join(keys, ",", func(key []string) string { return "(" + strings.Join(key, ",") + ")" })
	}
	if s.Engine == outbox.SQLite { // a bare VALUES list would not use the index
		return columns + " IN (SELECT * FROM (VALUES " + tuples(keys) + "))"
	}
	lists := slices.Collect(slices.Chunk(keys, tuplesPerList))
	return "(" + join(lists, " OR ", func(list [][]string) string { return columns + " IN (" + tuples(list) + ")" }) + ")"
}

// needsConversion reports whether the ids have other bytes in the key's character set. MariaDB does not convert
// the values in a list of tuples, and would find no rows.
func (s *Store) needsConversion(rows []relay.RowID) bool {
	return slices.ContainsFunc(s.m.ID, func(column string) bool {
		switch s.column(column).Charset {
		case "", "utf8mb4":
			return false
		case "ucs2", "utf16", "utf16le", "utf32":
			return true
		}
		return slices.ContainsFunc(rows, func(row relay.RowID) bool {
			return strings.ContainsFunc(string(row), func(r rune) bool { return r > '~' })
		})
	})
}

// idLiteral turns one part of a row id into a literal or, on PostgreSQL, an array element.
func (s *Store) idLiteral(k kind, part string) (literal string, valid bool) {
	const hexDigits = "0123456789abcdefABCDEF"
	switch {
	case s.Engine != outbox.SQLite, k == kindInteger && !strings.HasPrefix(part, "%t"):
	case strings.HasPrefix(part, "%x"):
		k, part = kindBinary, part[2:]
	case strings.HasPrefix(part, "%i"):
		k, part = kindInteger, part[2:]
	default:
		k, part = kindText, strings.TrimPrefix(part, "%t")
	}
	if part == "%" {
		part = ""
	}
	switch {
	case k == kindInteger:
		return part, isInteger(part)
	case k == kindBinary:
		return fmt.Sprintf(s.pick(`"\\x%s"`, "x'%s'", "x'%s'"), part), len(part)%2 == 0 && strings.Trim(part, hexDigits) == ""
	case s.Engine == outbox.MySQL && k == kindInstant:
		return "FROM_UNIXTIME(TIMESTAMPDIFF(MICROSECOND, '1970-01-01', " + s.literal(part) + ") * 0.000001)", timeInID.MatchString(part)
	case s.Engine != outbox.Postgres:
		return s.literal(idUnescaper.Replace(part)), true
	case k == kindUUID:
		return part, len(part) == 36 && strings.Trim(part, hexDigits+"-") == ""
	}
	return `"` + arrayEscaper.Replace(idUnescaper.Replace(part)) + `"`, true
}

// tag is an expression that tells apart two events that had the same row id, as after TRUNCATE.
func (s *Store) tag() string {
	c := s.col(s.tagColumn)
	switch k := s.kind(s.tagColumn); {
	case s.tagColumn == "":
		return "''"
	case s.Engine == outbox.SQLite: // it has no hash function
		c = fmt.Sprintf("length(%[1]s) || ':' || hex(substr(%[1]s, 1, 512))", c)
	case k == kindInstant: // its text depends on the session
		c = s.asText(s.pick(s.micros(s.tagColumn), "UNIX_TIMESTAMP("+c+")", ""))
	case k == kindLocalTime, k == kindInteger, k == kindUUID:
		c = s.asText(c)
	default:
		c = s.pick("encode(sha224("+s.Charset.Bytes(c+"::text")+"), 'base64')", "SHA2("+c+", 224)", "")
	}
	return s.exact("coalesce(" + c + ", '')")
}
