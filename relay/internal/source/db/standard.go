package db

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
)

// BlocksWriters precedes a recommended statement that holds up the services' transactions until it ends.
const BlocksWriters = "when writers can wait for it to finish, run: "

// NumberLiteral is the pattern of a number in SQL.
const NumberLiteral = `-?\d+(\.\d+)?(e[+-]?\d+)?`

// Standard is what at least two databases share. Each dialect embeds it and overrides the rest.
type Standard = standard

type standard struct{}

func (standard) Quote(name string) string          { return outbox.Postgres.QuoteIdent(name) }
func (standard) BytesLiteral(hex string) string    { return "x'" + hex + "'" }
func (standard) Param(int) string                  { return "?" }
func (standard) Kind(c Column) Kind                { return KindOf(c) }
func (standard) AsText(expr string) string         { return "CAST(" + expr + " AS text)" }
func (standard) Contains(expr, part string) string { return "instr(" + expr + ", " + part + ") > 0" }
func (standard) FitInteger(c Ref, expr string) string {
	if c.Type == "int2" {
		return "least(" + expr + ", 32767)"
	}
	return expr
}

func (standard) FitText(_ Ref, expr string) string { return expr }
func (standard) ForceIndex(string) string          { return "" }
func (standard) ShareLock() string                 { return "" }
func (standard) Delete(table, _ string) string     { return "DELETE FROM " + table + " AS t" }
func (standard) BindID(_ *[]any, id string) string { return id }
func (standard) TableOptions() string              { return "" }
func (s standard) IndexTerm(c Column) string       { return s.Quote(c.Name) }
func (standard) Unused(string) string              { return "SELECT 1 FROM (SELECT 1) one WHERE FALSE" }
func (standard) CurrentUser() string               { return "CURRENT_USER" }
func (standard) GrantSchema() string               { return "" }
func (s standard) Grantee(user string) string      { return s.Quote(user) }

func (standard) DeleteIDs(from, id string, ids []string, condition string) (string, []any) {
	return fmt.Sprintf("DELETE FROM %s WHERE %s IN %s AND %s", from, id, Tuple(ids), condition), nil
}

func (standard) Upsert(key string, columns ...string) string {
	return "ON CONFLICT (" + key + ") DO UPDATE SET " + Join(columns, ", ", func(c string) string { return c + " = excluded." + c })
}

func (standard) Matching(columns []string, rows [][]string) string {
	return Tuple(columns) + " IN (" + Join(rows, ", ", Tuple) + ")"
}

func (standard) ReserveID(context.Context, Query, Exec, string, string, int64) error { return nil }
func (standard) UnreadSlots(context.Context, Query, int64, bool) (diagnosis.List, error) {
	return nil, nil
}
func (standard) IDRange(context.Context, Query, string, string) (diagnosis.List, error) {
	return nil, nil
}
func (standard) HiddenCascades(context.Context, Query, string, string) diagnosis.Text { return nil }

func (standard) LogRetention(context.Context, Query) (diagnosis.List, []diagnosis.Text, error) {
	return nil, nil, nil
}

func (standard) Failover(context.Context, Query, []Standby, bool) (diagnosis.List, []diagnosis.Text, error) {
	return nil, nil, nil
}

// Asynchronous is the note about a primary that waits for no replica.
const Asynchronous = "replication is asynchronous: a failover can lose committed events, leave events in Kafka that the database lacks, and publish others again"

// Join renders each item and joins the results.
func Join[T any](items []T, separator string, render func(T) string) string {
	parts := make([]string, len(items))
	for i, item := range items {
		parts[i] = render(item)
	}
	return strings.Join(parts, separator)
}

// IntegerList joins row ids with commas. It does not quote them, so the caller must have parsed them as integers.
func IntegerList(rows []event.RowID) string {
	return Join(rows, ",", func(row event.RowID) string { return string(row) })
}

// Tuple lists items in parentheses.
func Tuple(items []string) string { return "(" + strings.Join(items, ", ") + ")" }

// IsInteger reports whether a text is a decimal integer of any size.
func IsInteger(text string) bool {
	digits := strings.TrimPrefix(text, "-")
	return digits != "" && strings.Trim(digits, "0123456789") == ""
}

// BareNumber reports whether a value must be written without quotes to compare as a number.
func BareNumber(c Ref, text string) bool {
	return IsInteger(text) && (c.Kind == KindInteger || c.Kind == KindFlag || c.Type == "")
}

// UnsetTime is the condition that a time, cast to text, is NULL or one of the zero times that some writers store.
func UnsetTime(text string) string {
	return "coalesce(substr(" + text + ", 1, 5), '') IN ('', '0', '0000-', '0001-', '1000-', '1969-', '1970-', '-infi')"
}

// UnsentTime is UnsetTime for a snapshot's sent time. It also takes negative numbers and other early years, as polling does.
func UnsentTime(text string) string {
	return fmt.Sprintf("(%s OR %[2]s LIKE '-%%' OR %[2]s LIKE '____-%%' AND substr(%[2]s, 1, 4) < '1970')", UnsetTime(text), text)
}

// EpochMicros converts an epoch number to microseconds, telling its unit by its size. divide is the integer division.
func EpochMicros(n, divide string) string {
	return fmt.Sprintf("CASE WHEN %[1]s <= 0 THEN NULL WHEN %[1]s < 1e11 THEN %[1]s * 1000000 WHEN %[1]s < 1e14 THEN %[1]s * 1000 "+
		"WHEN %[1]s < 1e17 THEN %[1]s ELSE %[1]s %[2]s 1000 END", n, divide)
}

// Epoch is the reverse of EpochMicros.
func (f TimeFormat) Epoch(micros, divide string) string {
	return "(" + micros + ")" + map[int]string{10: " " + divide + " 1000000", 13: " " + divide + " 1000", 19: " * 1000"}[f.Digits]
}

var generated = regexp.MustCompile(`\bGENERATED\b`) // not MySQL's DEFAULT_GENERATED

// StoredColumns reads the result of a query for name, type, nullable, ..., generated.
func StoredColumns(rows []Row, err error) (columns []StoredColumn, _ error) {
	for _, r := range rows {
		columns = append(columns, StoredColumn{r[0].String, r[1].String, r[2].String == "YES", generated.MatchString(r[len(r)-1].String)})
	}
	return columns, err
}

// Argument converts an exported value for the driver.
func Argument(value *string, class string) any {
	if value == nil {
		return nil
	}
	switch class {
	case "blob":
		return []byte(*value)
	case "integer":
		if n, err := strconv.ParseInt(*value, 10, 64); err == nil {
			return n
		}
		if n, err := strconv.ParseUint(*value, 10, 64); err == nil {
			return n
		}
	case "real":
		if f, err := strconv.ParseFloat(*value, 64); err == nil {
			return f
		}
	}
	return *value
}

// OldestTransactions runs a query for who, age, fix, and the statement that ends the fix.
func OldestTransactions(ctx context.Context, query Query, all string, age time.Duration) (found diagnosis.List, err error) {
	rows, err := query(ctx, fmt.Sprintf("SELECT who, age, fix, stmt FROM (%s) t WHERE age >= %.0f ORDER BY age DESC LIMIT 10", all, age.Seconds()))
	for _, r := range rows {
		found = append(found, &diagnosis.Diagnosis{Reason: fmt.Sprintf("%s: open for %ss", r[0].String, r[1].String), Fix: diagnosis.Say(r[2].String).SQL(r[3].String)})
	}
	return found, err
}
