package followup

import (
	"context"
	"database/sql"
	"reflect"
	"sync"
	"sync/atomic"
)

var (
	causes  sync.Map     // Its keys are a *sql.Tx, or the connection of another kind of transaction.
	running atomic.Int64 // It spares a process without handlers the search.
)

// Bind keeps a cause with a transaction until release is called.
func Bind(key any, c *Cause) (release func()) {
	running.Add(1)
	causes.Store(key, c)
	return func() {
		causes.Delete(key)
		running.Add(-1)
	}
}

// Row is the result of a query for one row. Scan returns sql.ErrNoRows if there is none.
type Row interface{ Scan(...any) error }

// Tx is a transaction as this package needs it. One that is not database/sql's implements it itself.
type Tx interface {
	FollowUpKey() any
	QueryRow(ctx context.Context, query string, args ...any) Row
}

type sqlTx struct{ *sql.Tx }

func (t sqlTx) FollowUpKey() any { return t.Tx }
func (t sqlTx) QueryRow(ctx context.Context, query string, args ...any) Row {
	return t.QueryRowContext(ctx, query, args...)
}

// Of returns the cause of a handler's transaction, and the way to read in it. For any other it returns nil.
func Of(tx any) (*Cause, Tx) {
	if running.Load() == 0 {
		return nil, nil
	}
	own, ok := tx.(Tx)
	if !ok {
		inner := within(reflect.ValueOf(tx), 8)
		if len(inner) != 1 {
			return nil, nil
		}
		own = sqlTx{inner[0]}
	}
	found, _ := causes.Load(own.FollowUpKey())
	c, _ := found.(*Cause)
	return c, own
}

type executor interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
}

// within returns the transactions that a value is or wraps, as those of sqlx and GORM do. It follows only fields that can
// execute a statement, and so reads nothing that changes while the wrapper is in use.
func within(v reflect.Value, depth int) (found []*sql.Tx) {
	switch kind := v.Kind(); {
	case depth == 0 || !v.IsValid():
	case v.Type() == reflect.TypeFor[*sql.Tx]():
		if !v.IsNil() {
			return []*sql.Tx{(*sql.Tx)(v.UnsafePointer())} // Interface would refuse an unexported field.
		}
	case kind == reflect.Pointer, kind == reflect.Interface:
		return within(v.Elem(), depth-1)
	case kind == reflect.Struct && v.Type().PkgPath() != "database/sql":
		for i := range v.NumField() {
			field := v.Field(i)
			if t := field.Type(); !t.Implements(reflect.TypeFor[executor]()) && !reflect.PointerTo(t).Implements(reflect.TypeFor[executor]()) {
				continue
			}
			for _, tx := range within(field, depth-1) {
				if len(found) == 0 || found[0] != tx {
					found = append(found, tx)
				}
			}
		}
	}
	return found
}
