package db

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
)

// A row id is the text of the key columns, joined by commas. Binary values are in hexadecimal. In text, "%" is written
// as "%25", a comma as "%2C" and the empty string as "%". SQLite types values rather than columns, so there a blob
// starts with "%x", an integer outside an integer column with "%i", and text inside one with "%t". A time with a zone
// is in UTC.
//
// Row ids are stored in the companion table and in progress records: the format must not change.

const hexDigits = "0123456789abcdefABCDEF"

var (
	idUnescaper = strings.NewReplacer("%2C", ",", "%25", "%")
	// TimeInID matches a time in a row id, with or without an offset.
	TimeInID = regexp.MustCompile(`^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(\.\d+)?([+-]\d\d(:\d\d){0,2})?$`)
)

// EscapeID is the expression that escapes a text which compares byte by byte.
func EscapeID(text string) string {
	return fmt.Sprintf("coalesce(nullif(replace(replace(%s, '%%', '%%25'), ',', '%%2C'), ''), '%%')", text)
}

// IDPart is a typed column in a row id, given its forms as text, in hexadecimal and in UTC.
func IDPart(c Ref, text, hex, utc string) string {
	switch c.Kind {
	case KindInteger, KindUUID:
		return text
	case KindInstant:
		return utc
	case KindBinary:
		return "CASE WHEN " + c.Expr + " IS NOT NULL THEN coalesce(nullif(" + hex + ", ''), '%') END"
	}
	return "CASE WHEN " + c.Expr + " IS NOT NULL THEN " + EscapeID(text) + " END"
}

// UnescapeID is the reverse of EscapeID.
func UnescapeID(part string) string {
	switch {
	case part == "%":
		return ""
	case !strings.Contains(part, "%"): // the replacer is slow even when it finds nothing
		return part
	}
	return idUnescaper.Replace(part)
}

// IsUUID checks the length and the characters, for every row that is read or marked.
func IsUUID(text string) bool {
	for _, c := range []byte(text) {
		if c != '-' && c-'0' > 9 && (c|0x20)-'a' > 5 {
			return false
		}
	}
	return len(text) == 36
}

// IsHex reports whether a text spells whole bytes in hexadecimal.
func IsHex(text string) bool { return len(text)%2 == 0 && strings.Trim(text, hexDigits) == "" }

// SplitIDs converts each part of the row ids, and drops the ids that have an invalid part.
func SplitIDs(key []Ref, rows []event.RowID, convert func(c Ref, part string) (string, bool)) [][]string {
	keys := make([][]string, 0, len(rows))
	for _, row := range rows {
		parts := strings.Split(string(row), ",")
		valid := len(parts) == len(key)
		for i := 0; valid && i < len(parts); i++ {
			parts[i], valid = convert(key[i], parts[i])
		}
		if valid {
			keys = append(keys, parts)
		}
	}
	return keys
}

// SplitID is SplitIDs for one row. It returns nil if a part is invalid.
func SplitID(key []Ref, row event.RowID, convert func(c Ref, part string) (string, bool)) []string {
	if keys := SplitIDs(key, []event.RowID{row}, convert); len(keys) > 0 {
		return keys[0]
	}
	return nil
}

// IDLiteral turns one part of a row id into a literal.
func IDLiteral(d Dialect, k Kind, part string) (literal string, valid bool) {
	switch part = UnescapeID(part); k {
	case KindInteger:
		return part, IsInteger(part)
	case KindBinary:
		return d.BytesLiteral(part), IsHex(part)
	}
	return d.Literal(part), true
}

// KeyColumns lists the columns in parentheses.
func KeyColumns(key []Ref) string {
	return "(" + Join(key, ", ", func(c Ref) string { return c.Expr }) + ")"
}

// KeyValues lists one column of split ids.
func KeyValues(keys [][]string, i int) string {
	return Join(keys, ",", func(key []string) string { return key[i] })
}
