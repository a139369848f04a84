package connect

import (
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// Modes holds the values of Debezium's binary.handling.mode, decimal.handling.mode and time.precision.mode. Empty
// means the default.
type Modes struct{ Binary, Decimal, Time string }

// Column types the values of a column as Debezium does.
type Column struct {
	Name   string
	Schema *Schema
	// Inexact is true of a type that is passed on as text, whereas Debezium may convert it or name its schema.
	Inexact bool

	read   func(text []byte) (any, bool)
	zero   string // what stands in for a computed default
	binary bool
	uuid   bool // a binary value may arrive as UUID text
	modes  Modes
}

// TextColumn stands for a value that is computed, or that has no column.
func TextColumn(name string) *Column {
	return &Column{Name: name, Schema: optionalString, read: readText}
}

func readText(text []byte) (any, bool) { return string(text), true }

// NewColumn describes a column of a live table.
func NewColumn(engine outbox.Dialect, def db.Column, modes Modes) *Column {
	c := &Column{Name: def.Name, Schema: &Schema{Type: String, Optional: def.Nullable}, read: readText, modes: modes}
	switch def.Type {
	case "text", "varchar", "citext", "name", "char", "tinytext", "mediumtext", "longtext":
	case "bpchar":
		c.read = func(text []byte) (any, bool) {
			return string(text) + strings.Repeat(" ", max(0, def.MaxChars-utf8.RuneCount(text))), true
		}
	case "uuid":
		c.named("io.debezium.data.Uuid", String, "00000000-0000-0000-0000-000000000000")
	case "json", "jsonb":
		if c.named("io.debezium.data.Json", String, "{}"); engine == outbox.MySQL {
			c.read = func(text []byte) (any, bool) { return respellMySQL(text), true }
		}
	case "enum":
		c.named("io.debezium.data.Enum", String, "")
		labels := strings.TrimSuffix(strings.TrimPrefix(def.FullType, "enum('"), "')")
		c.Schema.Parameters = [][2]string{{"allowed", strings.ReplaceAll(labels, "','", ",")}}
	case "bytea", "binary", "varbinary", "tinyblob", "blob", "mediumblob", "longblob":
		c.asBinary(def)
	case "date", "timestamp", "timestamptz", "datetime":
		c.asTime(engine, def)
	default:
		c.asNumber(engine, def)
	}
	if text, ok := c.defaultText(engine, def); ok {
		if value, ok := c.read([]byte(text)); ok {
			c.Schema.Default = value
		}
	}
	return c
}

// Read converts a column's text, or its bytes. NULL is nil, and becomes the column's default.
func (c *Column) Read(text []byte) (Datum, error) {
	if text == nil {
		return Datum{c.Schema, c.Schema.Default}, nil
	}
	value, ok := c.read(text)
	if !ok {
		return Datum{}, fmt.Errorf("the value of column %q cannot be converted to %s", c.Name, cmp.Or(c.Schema.Name, string(c.Schema.Type)))
	}
	return Datum{c.Schema, value}, nil
}

// EventID returns the id whose header has this text. raw says that bytes were written as they are.
func (c *Column) EventID(text string, raw bool) string {
	if !c.binary || raw {
		return strings.TrimRight(text, " ")
	}
	decode := base64.StdEncoding.DecodeString
	switch c.modes.Binary {
	case "hex":
		decode = hex.DecodeString
	case "base64-url-safe":
		decode = base64.URLEncoding.DecodeString
	}
	b, err := decode(text)
	switch {
	case err != nil:
		return text
	case c.uuid && len(b) == 16:
		return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
	}
	return string(b)
}

func (c *Column) named(name string, t Type, zero string) {
	c.Schema.Name, c.Schema.Version, c.Schema.Type, c.zero = name, 1, t, zero
}

func (c *Column) asBinary(def db.Column) {
	c.binary, c.uuid = true, def.FullType == "binary(16)"
	encode := map[string]func([]byte) string{
		"base64": base64.StdEncoding.EncodeToString, "base64-url-safe": base64.URLEncoding.EncodeToString, "hex": hex.EncodeToString,
	}[c.modes.Binary]
	if encode == nil {
		c.Schema.Type = Bytes
	}
	c.read = func(b []byte) (_ any, ok bool) {
		var err error
		if c.uuid && len(b) == 36 {
			b, err = hex.DecodeString(strings.ReplaceAll(string(b), "-", ""))
		}
		if encode != nil {
			return encode(b), err == nil
		}
		return b, err == nil
	}
}

var typeArguments = regexp.MustCompile(`\((\d+)(?:, ?(\d+))?\)`)

// arguments returns the numbers in a type such as numeric(5,2). The first is -1 if there are none.
func arguments(def db.Column) (first, second int) {
	match := typeArguments.FindStringSubmatch(def.FullType)
	if match == nil {
		return -1, 0
	}
	first, _ = strconv.Atoi(match[1])
	second, _ = strconv.Atoi(match[2])
	return first, second
}

func (c *Column) asNumber(engine outbox.Dialect, def db.Column) {
	c.zero = "0"
	integer := func(signed, unsigned Type) {
		if c.Schema.Type = signed; strings.Contains(def.FullType, "unsigned") {
			c.Schema.Type = unsigned
		}
		c.read = func(text []byte) (any, bool) {
			n, err := strconv.ParseInt(string(text), 10, 64)
			return n, err == nil
		}
	}
	switch precision, scale := arguments(def); def.Type {
	case "bool", "boolean":
		c.Schema.Type = Boolean
		c.read = func(text []byte) (any, bool) {
			b, err := strconv.ParseBool(string(text))
			return b, err == nil
		}
	case "tinyint":
		integer(Int16, Int16)
		c.Inexact = precision == 1 // a boolean if Debezium saw it declared as one
	case "int2", "smallint":
		integer(Int16, Int32)
	case "mediumint":
		integer(Int32, Int32)
	case "int4", "int":
		integer(Int32, Int64)
	case "int8", "bigint", "integer":
		integer(Int64, Int64)
	case "float4", "float":
		c.Schema.Type, c.Inexact = Float, engine == outbox.MySQL
		c.read = func(text []byte) (any, bool) {
			f, err := strconv.ParseFloat(string(text), 32)
			return float32(f), err == nil
		}
	case "float8", "double", "real":
		c.asDouble()
	case "numeric", "decimal":
		c.asDecimal(precision, scale)
	default:
		c.zero, c.Inexact = "", true
	}
}

func (c *Column) asDouble() {
	c.Schema.Type = Double
	c.read = func(text []byte) (any, bool) {
		f, err := strconv.ParseFloat(string(text), 64)
		return f, err == nil
	}
}

func (c *Column) asDecimal(precision, scale int) {
	switch {
	case c.modes.Decimal == "double":
		c.asDouble()
	case c.modes.Decimal == "string":
	case precision < 0: // Debezium writes a struct
		c.Inexact = true
	default:
		c.named("org.apache.kafka.connect.data.Decimal", Bytes, "0")
		c.Schema.Parameters = [][2]string{{"scale", strconv.Itoa(scale)}, {"connect.decimal.precision", strconv.Itoa(precision)}}
		c.read = func(text []byte) (any, bool) { return parseDecimal(string(text), scale) }
	}
}

func (c *Column) asTime(engine outbox.Dialect, def db.Column) {
	digits, _ := arguments(def)
	if digits < 0 && engine == outbox.Postgres {
		digits = 6
	}
	as := func(name string, t Type, convert func(time.Time) any) {
		c.named(name, t, "1970-01-01")
		c.read = func(text []byte) (any, bool) {
			at, ok := ParseTime(string(text), engine == outbox.MySQL && def.Type == "timestamp")
			return convert(at), ok
		}
	}
	switch connect := c.modes.Time == "connect"; {
	case def.Type == "timestamptz" || def.Type == "timestamp" && engine == outbox.MySQL:
		layout := "2006-01-02T15:04:05" + strings.TrimSuffix("."+strings.Repeat("0", max(digits, 0)), ".") + "Z"
		as("io.debezium.time.ZonedTimestamp", String, func(t time.Time) any { return t.Format(layout) })
	case def.Type == "date" && connect:
		as("org.apache.kafka.connect.data.Date", Int32, func(t time.Time) any { return instant{t.UnixMilli(), true} })
	case def.Type == "date":
		as("io.debezium.time.Date", Int32, func(t time.Time) any { return t.UnixMilli() / millisPerDay })
	case connect:
		as("org.apache.kafka.connect.data.Timestamp", Int64, func(t time.Time) any { return instant{millis: t.UnixMilli()} })
	case digits <= 3:
		as("io.debezium.time.Timestamp", Int64, func(t time.Time) any { return t.UnixMilli() })
	default:
		as("io.debezium.time.MicroTimestamp", Int64, func(t time.Time) any { return t.UnixMicro() })
	}
}

// ParseTime reads a time without a zone as UTC. With micros, a number is microseconds since 1970; without, its unit
// is told by its size.
func ParseTime(text string, micros bool) (time.Time, bool) {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && micros {
		return time.UnixMicro(n).UTC(), true
	}
	for _, layout := range [...]string{time.DateTime, time.DateTime + "Z07", time.DateOnly, time.DateTime + "Z07:00:00"} {
		if t, err := time.Parse(layout, text); err == nil {
			return t.UTC(), true
		}
	}
	t, _ := mapping.ParseTime(text)
	return t, !t.IsZero()
}

var literal = regexp.MustCompile(`(?s)^(?:'((?:[^']|'')*)'|\(?(-?[0-9.]+|true|false)\)?)(?:::[\w ."(),\[\]]+)*$`)

// defaultText returns the default that Debezium records: the literal, or a placeholder for an expression.
func (c *Column) defaultText(engine outbox.Dialect, def db.Column) (string, bool) {
	text := def.Default
	if text == "" || text == "NULL" || strings.HasPrefix(text, "NULL::") || c.binary {
		return "", false
	}
	if match := literal.FindStringSubmatch(text); match != nil {
		if engine == outbox.Postgres { // Debezium ends the literal at an escaped quote
			match[1], _, _ = strings.Cut(match[1], "'")
		}
		return match[1] + match[2], true
	}
	now := strings.HasPrefix(strings.ToLower(text), "current_timestamp") || strings.HasPrefix(text, "now(")
	if engine != outbox.MySQL || now {
		return c.zero, true
	}
	// MySQL prints a literal without quotes. Debezium takes it from the DDL, with its quotes still doubled.
	return strings.ReplaceAll(text, "'", "''"), !strings.HasSuffix(text, ")")
}
