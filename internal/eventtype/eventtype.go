// Package eventtype finds mistakes in a Go type that is used as a JSON payload.
package eventtype

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"sync"
)

var checked sync.Map // from reflect.Type to error

// Check fails for a struct whose data encoding/json would silently leave out, or cannot hold. It names the field.
func Check(t reflect.Type) error {
	result, known := checked.Load(t)
	if !known {
		result = check(t)
		checked.Store(t, result)
	}
	err, _ := result.(error)
	return err
}

func check(t reflect.Type) error {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || convertsItself(t) {
		return nil
	}
	var hidden string
	exported := false
	for _, f := range reflect.VisibleFields(t) {
		tag, tagged := f.Tag.Lookup("json")
		switch kind := f.Type.Kind(); {
		case tag == "-" || f.Anonymous && !tagged || f.Name == "_" || isLock(indirect(f.Type)):
		case !f.IsExported() && tagged && !f.Anonymous:
			return fmt.Errorf("field %s of %s has a json tag but is not exported; capitalize its name", f.Name, t)
		case !f.IsExported() && !f.Anonymous:
			hidden = f.Name
		case len(f.Index) == 1 && (kind == reflect.Chan || kind == reflect.Func) && !convertsItself(f.Type):
			return fmt.Errorf(`field %s of %s cannot be JSON; remove it, or tag it json:"-"`, f.Name, t)
		default:
			exported = true
		}
	}
	if hidden != "" && !exported {
		return fmt.Errorf(`%s has no exported fields, so its payload would be {}; capitalize field %s, or tag it json:"-"`, t, hidden)
	}
	return nil
}

func convertsItself(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return p.Implements(reflect.TypeFor[json.Marshaler]()) || p.Implements(reflect.TypeFor[json.Unmarshaler]()) ||
		p.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}
