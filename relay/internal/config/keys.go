package config

import (
	"reflect"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/text/spelling"
)

// key is one path of the configuration: a value, or a mapping or list of values.
type key struct {
	path []string
	typ  reflect.Type
}

// String gives the path as the file would show it.
func (k key) String() string { return strings.Join(k.path, ".") }

// variable is the environment variable of the key.
func (k key) variable() string {
	return environPrefix + strings.ToUpper(spelling.Plain(strings.Join(k.path, "_")))
}

func (k key) secret() bool { return k.typ == reflect.TypeFor[Secret]() }

// single says whether the key takes a single value rather than a mapping or list.
func (k key) single() bool {
	switch k.typ.Kind() {
	case reflect.Slice, reflect.Map:
		return false
	case reflect.Struct:
		return k.secret()
	default:
		return true
	}
}

// allKeys are the keys in the order of Config, sections before what they hold. Routes are one key.
var allKeys = walkKeys(nil, fileType)

func walkKeys(path []string, t reflect.Type) []key {
	var keys []key
	for i, name := range keysOf(t) {
		k := key{path: append(slices.Clone(path), name), typ: t.Field(i).Type}
		keys = append(keys, k)
		if k.typ.Kind() == reflect.Struct && !k.secret() {
			keys = append(keys, walkKeys(k.path, k.typ)...)
		}
	}
	return keys
}

// keysOf lists the keys of a struct, in the order of its fields. Unexported fields are no keys, and must come last.
func keysOf(t reflect.Type) (names []string) {
	for i := 0; i < t.NumField() && t.Field(i).IsExported(); i++ {
		names = append(names, snake(t.Field(i).Name))
	}
	return names
}

// findKey splits a path as a person writes it and finds its key. What stands behind "kafka." is one
// property name.
func findKey(path string) (key, bool) {
	if name, ok := strings.CutPrefix(path, "kafka."); ok && name != "" {
		return property(name), true
	}
	i := slices.IndexFunc(allKeys, func(k key) bool { return k.String() == path })
	if i < 0 {
		return key{}, false
	}
	return allKeys[i], true
}

func property(name string) key {
	return key{path: []string{"kafka", name}, typ: reflect.TypeFor[Secret]()}
}
