package outbox

import (
	"bytes"
	"fmt"
	"slices"
	"unicode/utf8"
)

// On PostgreSQL, the product's own table has a json or a bytea payload, and a writer without Options.PayloadType must
// serve both. In pgx's exec and simple_protocol modes the driver does not learn which it is. It sends bytes as hex, which
// json refuses, and a string as it is, whose backslashes bytea misreads. The writer cannot ask either, because Statements
// has no connection, and one Writer may serve several databases.

// bindAny binds a payload that every type reads alike as a string. convert is set for other text, whose statement needs
// convertedPayload. What is not text can only be meant for bytea.
func bindAny(payload []byte) (arg any, convert bool) {
	switch {
	case payload == nil:
		return nil, false
	case !slices.ContainsFunc(payload, func(c byte) bool { return c == 0 || c == '\\' || c >= utf8.RuneSelf }):
		return string(payload), false
	}
	return payload, utf8.Valid(payload) && bytes.IndexByte(payload, 0) < 0
}

// convertedPayload returns an expression that gives a bytea parameter the type of the payload column. SQL has no cast to
// "the type of that column", but it has one to the table's row type. So this writes a row literal with only that field,
// and reads the field back. json_populate_record only finds its position, because it would alter a JSON text.
// COALESCE reduces a domain to its base type.
func (t *table) convertedPayload(param string) string {
	return fmt.Sprintf(`(format(regexp_replace(json_populate_record(NULL::%[1]s, '{"payload":0}')::text, '[^(,)]+', '%%s'), `+
		`left(substr(CASE WHEN pg_typeof(COALESCE((NULL::%[1]s).payload, NULL)) = 'bytea'::regtype THEN ROW(%[2]s::bytea)::text `+
		`ELSE ROW(convert_from(%[2]s::bytea, 'UTF8'))::text END, 2), -1))::%[1]s).payload`, t.quoted, param)
}
