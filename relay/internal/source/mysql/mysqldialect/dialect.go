// Package mysqldialect spells the SQL of MySQL and MariaDB for the shared code. It links no driver of its own.
package mysqldialect

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// mysql covers MySQL and MariaDB.
type mysql struct{ db.Standard }

// tuplesPerList bounds a list of composite keys: MySQL 8.0 plans it in time that grows with the square of its length.
// A statement that exceeds the range optimizer's memory scans the table.
const tuplesPerList = 128

var (
	mysqlSortLiteral = regexp.MustCompile(`^(NULL|` + db.NumberLiteral + `|(_utf8mb4 )?x'([0-9A-F]{2})*'|'[0-9a-f :.-]*')$`)
	mysqlEscaper     = strings.NewReplacer(`\`, `\\`, `'`, `''`, "\x00", `\0`)
)

func (mysql) Traits() db.Traits {
	return db.Traits{NumericFlags: true, RangeLocks: true, PadsRows: true, HidesTables: true, CompositeIDs: tuplesPerList}
}
func (mysql) Quote(name string) string       { return outbox.MySQL.QuoteIdent(name) }
func (mysql) Literal(text string) string     { return "'" + mysqlEscaper.Replace(text) + "'" }
func (mysql) AsText(expr string) string      { return "CAST(" + expr + " AS CHAR)" }
func (m mysql) EventID(c db.Ref) string      { return m.Text(c) }
func (mysql) IsSortLiteral(text string) bool { return mysqlSortLiteral.MatchString(text) }
func (mysql) exact(expr string) string       { return "CAST(" + expr + " AS BINARY)" }

func (m mysql) Value(c db.Ref, text string) string {
	if db.BareNumber(c, text) {
		return text
	}
	return m.Literal(text)
}

func (mysql) Kind(c db.Column) db.Kind {
	if c.Type == "timestamp" {
		return db.KindInstant
	}
	return db.KindOf(c)
}

func (m mysql) Raw(c db.Ref) string {
	switch c.Kind {
	case db.KindFlag:
		return m.AsText(c.Expr + " + 0")
	case db.KindBinary, db.KindText:
		return c.Expr
	}
	return m.AsText(c.Expr)
}

func (m mysql) Text(c db.Ref) string {
	if c.FullType == "binary(16)" {
		return "INSERT(INSERT(INSERT(INSERT(LOWER(HEX(" + c.Expr + ")), 9, 0, '-'), 14, 0, '-'), 19, 0, '-'), 24, 0, '-')"
	}
	return m.Raw(c)
}

func (mysql) FitInteger(c db.Ref, expr string) string {
	if limit, narrow := map[string]string{"tinyint": "127", "smallint": "32767"}[c.Type]; narrow {
		return "LEAST(" + expr + ", " + limit + ")"
	}
	return expr
}

func (mysql) FitText(c db.Ref, expr string) string {
	if c.Charset != "" && c.Charset != "utf8mb4" {
		return "REGEXP_REPLACE(" + expr + ", '[^ -~]', '_')"
	}
	return expr
}

func (mysql) SortLiteral(c db.Ref) string {
	format := "CAST(%s + 0 AS CHAR)" // an ENUM also sorts by its number
	switch c.Kind {
	case db.KindBinary:
		format = "CONCAT('x''', HEX(%s), '''')"
	case db.KindText:
		format = "CONCAT('_utf8mb4 x''', HEX(CONVERT(%s USING utf8mb4)), '''')"
	case db.KindUUID, db.KindInstant, db.KindLocalTime:
		format = "CONCAT('''', %s, '''')"
	}
	return "COALESCE(" + fmt.Sprintf(format, c.Expr) + ", 'NULL')"
}

func (m mysql) RowID(key []db.Ref) string {
	return m.exact("CONCAT(" + db.Join(key, ", ',', ", func(c db.Ref) string {
		return db.IDPart(c, m.exact(m.AsText(c.Expr)), "LOWER(HEX("+c.Expr+"))", m.exact(m.utcText(c, c.Expr)))
	}) + ")")
}

func (m mysql) idLiteral(c db.Ref, part string) (string, bool) {
	if c.Kind == db.KindInstant {
		return "FROM_UNIXTIME(TIMESTAMPDIFF(MICROSECOND, '1970-01-01', " + m.Literal(part) + ") * 0.000001)", db.TimeInID.MatchString(part)
	}
	return db.IDLiteral(m, c.Kind, part)
}

func (m mysql) RowsIn(key []db.Ref, rows []event.RowID) string {
	keys := db.SplitIDs(key, rows, m.idLiteral)
	switch {
	case len(keys) == 0:
		return "FALSE"
	case len(key) == 1:
		return db.KeyColumns(key) + " IN (" + db.KeyValues(keys, 0) + ")"
	}
	columns := make([]string, len(key))
	for i, c := range key {
		columns[i] = c.Expr
	}
	if needsConversion(key, rows) {
		return m.Matching(columns, keys)
	}
	lists := slices.Collect(slices.Chunk(keys, tuplesPerList))
	return "(" + db.Join(lists, " OR ", func(list [][]string) string { return m.Standard.Matching(columns, list) }) + ")"
}

// Matching spells out each comparison, because MariaDB does not convert character sets in a list of tuples.
func (m mysql) Matching(columns []string, rows [][]string) string {
	if len(columns) == 1 {
		return m.Standard.Matching(columns, rows)
	}
	return "(" + db.Join(rows, " OR ", func(row []string) string {
		terms := make([]string, len(row))
		for i, value := range row {
			terms[i] = columns[i] + " = " + value
		}
		return strings.Join(terms, " AND ")
	}) + ")"
}

// needsConversion reports whether the ids have other bytes in the key's character set.
func needsConversion(key []db.Ref, rows []event.RowID) bool {
	return slices.ContainsFunc(key, func(c db.Ref) bool {
		switch c.Charset {
		case "", "utf8mb4":
			return false
		case "ucs2", "utf16", "utf16le", "utf32":
			return true
		}
		return slices.ContainsFunc(rows, func(row event.RowID) bool {
			return strings.ContainsFunc(string(row), func(r rune) bool { return r > '~' })
		})
	})
}

func (m mysql) IDValues(key []db.Ref, row event.RowID) []string {
	return db.SplitID(key, row, m.idLiteral)
}
func (m mysql) IDTime(c db.Ref, text string) string { return m.utcText(c, m.Literal(text)) }

func (mysql) Digest(columns []db.Ref) string {
	return "CRC32(CONCAT_WS(',', " + db.Join(columns, ", ", func(c db.Ref) string {
		if c.Kind == db.KindInstant {
			return "UNIX_TIMESTAMP(" + c.Expr + ")"
		}
		return "CRC32(" + c.Expr + ")"
	}) + "))"
}

func (m mysql) Tag(c db.Ref) string {
	tag := "SHA2(" + c.Expr + ", 224)"
	switch c.Kind {
	case db.KindInstant: // its text depends on the session
		tag = m.AsText("UNIX_TIMESTAMP(" + c.Expr + ")")
	case db.KindLocalTime, db.KindInteger, db.KindUUID:
		tag = m.AsText(c.Expr)
	}
	return m.exact("coalesce(" + tag + ", '')")
}

// ForceIndex is needed because a scan would wait for the uncommitted rows of writers.
func (m mysql) ForceIndex(name string) string  { return " FORCE INDEX (" + m.Quote(name) + ")" }
func (mysql) Delete(table, hint string) string { return "DELETE t FROM " + table + " AS t" + hint }

// BeyondIndex is a condition that always holds, for a locking statement with such a hint. If the index has every column
// that the statement reads, the server may scan all of it despite the hint. So the condition reads another column.
func BeyondIndex(column string) string {
	return fmt.Sprintf("CASE WHEN %[1]s IS NULL OR %[1]s IS NOT NULL THEN 1 END = 1", column)
}

// DeleteIDs has a limit to discourage a scan.
func (m mysql) DeleteIDs(from, id string, ids []string, condition string) (string, []any) {
	statement, _ := m.Standard.DeleteIDs(from, id, ids, condition)
	return fmt.Sprintf("%s ORDER BY %s LIMIT %d", statement, id, len(ids)), nil
}

func (mysql) Upsert(_ string, columns ...string) string {
	return "ON DUPLICATE KEY UPDATE " + db.Join(columns, ", ", func(c string) string { return c + " = VALUES(" + c + ")" })
}

func (mysql) LookupJoin(table, on string) string {
	return "LEFT JOIN " + table + " c FORCE INDEX (PRIMARY) ON " + on
}

func (mysql) KeyType() string { return "VARBINARY(3072)" }

func (mysql) TableOptions() string {
	return " ENGINE = InnoDB DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin ROW_FORMAT = DYNAMIC"
}

func (mysql) CreateIndex(name, _, table string, columns []string) diagnosis.Text {
	return diagnosis.SQL("CREATE INDEX " + name + " ON " + table + " " + db.Tuple(columns))
}

func (m mysql) IndexTerm(c db.Column) string {
	if strings.HasSuffix(c.Type, "text") {
		return m.Quote(c.Name) + "(40)"
	}
	return m.Quote(c.Name)
}

// ShareLock has one spelling for MySQL and one for MariaDB, each of which ignores the other's comment. FOR UPDATE would need
// more than column privileges.
func (mysql) ShareLock() string {
	return " /*!80000 FOR SHARE */ /*M! LOCK IN SHARE MODE */ SKIP LOCKED"
}

func (m mysql) TableExists(parts []string) string {
	return m.Tables(parts) + " AND table_name = " + m.Literal(parts[len(parts)-1])
}

func (m mysql) Tables(parts []string) string {
	schema := "DATABASE()"
	if len(parts) > 1 {
		schema = m.Literal(parts[0])
	}
	return "SELECT table_name AS name FROM information_schema.tables WHERE table_schema = " + schema
}

func (mysql) GrantSchema() string { return "DATABASE()" }

func (m mysql) Grantee(user string) string {
	if at := strings.LastIndex(user, "@"); at >= 0 {
		return m.Quote(user[:at]) + "@" + m.Quote(user[at+1:])
	}
	return m.Quote(user)
}

func (mysql) Parking() *db.Parking {
	return &db.Parking{
		MaxRowBytes: "SELECT @@max_allowed_packet",
		Session:     "SET NAMES utf8mb4, wait_timeout = 15, sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION', sql_safe_updates = 0",
		Serial:      "NOT NULL AUTO_INCREMENT", Bytes: "LONGBLOB", Time: "DATETIME(6)", Now: "UTC_TIMESTAMP(6)", StatementTime: "UTC_TIMESTAMP(6)", Headers: "LONGBLOB",
		InlineIndexes: ",\n    KEY status_idx (status, id),\n    KEY retry_idx (next_retry_at, id),\n    KEY event_id_idx (event_id(64)),\n    KEY postrider_scheduled (status, next_retry_at, id)",
	}
}

func (m mysql) StorageQuery(table []string) string {
	_, from, _ := strings.Cut(m.TableExists(table), " FROM ")
	return "SELECT concat(coalesce(UNIX_TIMESTAMP(create_time), 0)) FROM " + from
}

// AddCounter makes the column invisible, so that an INSERT without a column list skips it. A partitioned table would refuse a unique key.
func (mysql) AddCounter(table, column string, _ bool) string {
	return "ALTER TABLE " + table + " ADD " + column + " BIGINT NOT NULL AUTO_INCREMENT INVISIBLE, ADD KEY (" + column + ")"
}

// SQL is the dialect of MySQL and MariaDB.
var SQL db.Dialect = mysql{}
