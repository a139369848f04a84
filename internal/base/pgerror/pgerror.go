// Package pgerror reads PostgreSQL's errors from pgx, lib/pq and bun's pgdriver, without importing any of them.
package pgerror

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
)

// Fields are those of the server's response. One that the server or the driver leaves out is empty.
type Fields struct {
	Code, Message, Detail, Table, Constraint string

	Routine string // The server's function that raised the error. Unlike Message, it is never translated.
}

// Of returns the fields of the PostgreSQL error in err's tree, or the zero value if there is none.
func Of(err error) Fields {
	if pg := (interface{ SQLState() string })(nil); errors.As(err, &pg) { // pgx and lib/pq
		return Fields{Code: pg.SQLState(), Message: fmt.Sprint(pg), Detail: stringField(pg, "Detail"),
			Table: stringField(pg, "TableName", "Table"), Constraint: stringField(pg, "ConstraintName", "Constraint"),
			Routine: stringField(pg, "Routine")}
	}
	if bun := (interface{ Field(byte) string })(nil); errors.As(err, &bun) {
		return Fields{Code: bun.Field('C'), Message: bun.Field('M'), Detail: bun.Field('D'), Table: bun.Field('t'), Constraint: bun.Field('n'),
			Routine: bun.Field('R')}
	}
	return Fields{}
}

// Explain adds the remedy if a statement has lost its arguments, and returns any other err as it is. A bun.Tx drops them,
// because it knows only ? as a placeholder. pgx may notice that before the server does.
func Explain(err error) error {
	const undefinedParameter = "42P02"
	if err == nil || Of(err).Code != undefinedParameter && !strings.HasSuffix(err.Error(), "insufficient arguments") {
		return err
	}
	return fmt.Errorf("%w\nif the transaction is a bun.Tx, pass tx.Tx", err)
}

// stringField reads the first of the named string fields that an error's struct has.
func stringField(err any, names ...string) string {
	v := reflect.Indirect(reflect.ValueOf(err))
	if v.Kind() != reflect.Struct {
		return ""
	}
	for _, name := range names {
		if f := v.FieldByName(name); f.IsValid() && f.Kind() == reflect.String {
			return f.String()
		}
	}
	return ""
}
