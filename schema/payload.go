package schema

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
)

// payloadTypes holds the column definitions that can replace the binary one of the migration files.
var payloadTypes = map[outbox.Dialect]map[outbox.ColumnType]string{
	outbox.Postgres: {outbox.Text: "TEXT", outbox.JSON: "JSON", outbox.JSONB: "JSONB"},
	outbox.MySQL:    {outbox.Text: "LONGTEXT", outbox.JSON: "JSON"},
	outbox.MariaDB:  {outbox.Text: "LONGTEXT", outbox.JSON: "JSON"},
	// A column declared JSON would have numeric affinity and turn the payload 1.0 into 1.
	outbox.SQLite: {outbox.Text: "TEXT", outbox.JSON: "TEXT CHECK (payload IS NULL OR json_valid(CAST(payload AS TEXT)))"},
}

var (
	payloadColumn  = regexp.MustCompile(`(?m)^(    payload +)\w+,`)
	payloadComment = regexp.MustCompile(`(?m)^-- payload (?s:.*?)^(-- headers |CREATE )`)
	payloadIsJSON  = regexp.MustCompile(`(?i)json_valid\((cast\()?\W?payload\b`)
)

// PayloadError reports that the outbox table exists with another payload type than [Layout.Payload].
type PayloadError struct {
	Table string
	// Have is the existing column's type. If no constant describes it, it is the database's name for the type.
	Have outbox.ColumnType
	// Want is the requested type.
	Want outbox.ColumnType
}

// Error names both types and the remedies.
func (e *PayloadError) Error() string {
	return fmt.Sprintf("table %s already exists with payload type %s, not %s\n"+
		"to keep it, omit --payload (Layout.Payload in Go)\n"+
		"to convert it, see docs/reference/tables.md#payload-types", e.Table, e.Have, e.Want)
}

func (l Layout) validatePayload(d outbox.Dialect) error {
	switch l.Payload {
	case "", outbox.Bytes, outbox.Text, outbox.JSON:
		return nil
	case outbox.JSONB:
		if d == outbox.Postgres {
			return nil
		}
		return diagnosis.New("payload type jsonb requires PostgreSQL", fmt.Sprintf("use json on %s", d))
	}
	return diagnosis.New(fmt.Sprintf("unknown payload type %q", l.Payload), "use bytes, json, jsonb or text")
}

// retypePayload gives the payload column of a migration file the requested type.
func (c catalogue) retypePayload(sql string) string {
	payload := c.payload
	if payload == "" && c.dialect == outbox.Postgres { // A bytea column would misread a string's backslashes.
		payload = outbox.JSON
	}
	definition, ok := payloadTypes[c.dialect][payload]
	if !ok {
		return sql
	}
	sql = payloadComment.ReplaceAllString(sql, "-- payload holds "+string(payload)+".\n${1}")
	return payloadColumn.ReplaceAllString(sql, "${1}"+definition+",")
}

// checkPayload compares an existing outbox table with the requested payload type, if there is one.
func (c catalogue) checkPayload(ctx context.Context) error {
	if c.payload == "" {
		return nil
	}
	columns, err := c.columns(ctx, defaultOutbox)
	if err != nil || len(columns) == 0 {
		return err
	}
	have, err := c.payloadType(ctx)
	if err != nil {
		return fmt.Errorf("read payload type of %s: %w", c.at.label(defaultOutbox), err)
	}
	if have != c.payload {
		return &PayloadError{Table: c.at.label(defaultOutbox), Have: have, Want: c.payload}
	}
	return nil
}

func (c catalogue) payloadType(ctx context.Context) (_ outbox.ColumnType, err error) {
	// On MariaDB and SQLite, only a constraint in the table's DDL distinguishes JSON from text.
	var declared, ddl string
	switch table := c.quoted(defaultOutbox); c.dialect {
	case outbox.Postgres:
		err = c.conn.QueryRowContext(ctx, `SELECT format_type(atttypid, NULL) FROM pg_catalog.pg_attribute
			WHERE attrelid = to_regclass($1) AND attname = 'payload'`, table).Scan(&declared)
	case outbox.SQLite:
		err = c.conn.QueryRowContext(ctx, `SELECT c.type, t.sql FROM sqlite_master t, pragma_table_info(t.name) c
			WHERE t.name = ? COLLATE NOCASE AND lower(c.name) = 'payload'`, c.at.name(defaultOutbox)).Scan(&declared, &ddl)
	default:
		var skip any
		err = c.conn.QueryRowContext(ctx, "SHOW COLUMNS FROM "+table+" LIKE 'payload'").
			Scan(&skip, &declared, &skip, &skip, &skip, &skip)
		if err == nil {
			err = c.conn.QueryRowContext(ctx, "SHOW CREATE TABLE "+table).Scan(&skip, &ddl)
		}
	}
	switch declared = strings.ToLower(declared); {
	case err != nil:
		return "", err
	case declared == "bytea", strings.Contains(declared, "blob"), strings.Contains(declared, "binary"):
		return outbox.Bytes, nil
	case payloadIsJSON.MatchString(ddl):
		return outbox.JSON, nil
	case strings.Contains(declared, "text"), strings.Contains(declared, "char"):
		return outbox.Text, nil
	}
	return outbox.ColumnType(declared), nil
}
