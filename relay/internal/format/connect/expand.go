package connect

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

const (
	// maxFields bounds the fields of one struct, which are searched one by one.
	maxFields = 10_000
	// Schema names and null fields can grow with the square of a payload's size. They may take maxGrowth times that
	// size, and freeGrowth bytes more, up to maxRoom.
	maxGrowth  = 32
	freeGrowth = 16 << 10
	maxRoom    = 32 << 20
)

var (
	errNoSchema = errors.New("has an array without one item type")
	errTooLarge = fmt.Errorf("has an object with more than %d fields, or expands to more than %d times its size or by %d MiB", maxFields, maxGrowth, maxRoom>>20)
)

// Expand turns a string that holds a JSON object into a struct of that name, as the event router's
// table.expand.json.payload does. A string that the router leaves alone is returned as it is. The error is for a
// payload that would stop a connector, and names no values.
func Expand(d Datum, name string, keepNulls bool) (Datum, error) {
	text, _ := d.Value.(string)
	if !strings.HasPrefix(text, "{") && !strings.HasPrefix(text, "[") {
		return d, nil
	}
	root, err := parse(text)
	if errors.Is(err, errNotJSON) {
		return d, nil
	} else if err != nil {
		return d, err
	}
	x := expander{keepNulls: keepNulls, room: min(maxRoom, freeGrowth+maxGrowth*len(text))}
	s := x.schema(name, root)
	switch {
	case errors.Is(x.err, errNoSchema):
		return d, nil
	case x.err != nil:
		return d, x.err
	case s == nil:
		return Datum{Value: text}, nil
	case s.Type == Array:
		return d, errors.New("is an array, not an object")
	}
	value := x.value(s, root, name)
	return Datum{s, value}, x.err
}

type expander struct {
	keepNulls bool
	room      int
	err       error
}

func (x *expander) grow(bytes int) {
	if x.room -= bytes; x.room < 0 {
		x.err = cmp.Or(x.err, errTooLarge)
	}
}

// schema returns nil for a value that is left out.
func (x *expander) schema(name string, n node) *Schema {
	switch v := n.(type) {
	case []node:
		if len(v) == 0 {
			return nil
		}
		return &Schema{Type: Array, Optional: true, Items: x.items(name, v)}
	case object:
		return x.structOf(name, v)
	case nil:
		if !x.keepNulls {
			return nil
		}
	}
	return scalarSchema(n)
}

func scalarSchema(n node) *Schema {
	switch v := n.(type) {
	case nil:
		return optionalBytes
	case string:
		return optionalString
	case bool:
		return optionalBoolean
	case int64:
		if v == int64(int32(v)) {
			return optionalInt32
		}
		return optionalInt64
	case float64, hugeInteger:
		return optionalDouble
	}
	return nil
}

func (x *expander) structOf(name string, members object) *Schema {
	s := &Schema{Type: Struct, Optional: true, Name: name, Fields: make([]Field, 0, len(members))}
	if len(members) > maxFields {
		x.err = cmp.Or(x.err, errTooLarge)
	}
	for i := 0; i < len(members) && x.err == nil; i++ {
		m, path := members[i], ""
		if scalarSchema(m.value) == nil {
			path = strings.TrimPrefix(name+"."+m.name, ".")
			x.grow(len(path))
		}
		if field := x.schema(path, m.value); field != nil {
			s.Fields = append(s.Fields, Field{m.name, field})
		}
	}
	return s
}

// items gives objects each other's fields, in the order in which they first appear. As in Debezium, a schema that
// results from that is not optional.
func (x *expander) items(name string, items []node) (s *Schema) {
	first := items[max(0, slices.IndexFunc(items, func(n node) bool { return n != nil }))]
	_, objects := first.(object)
	for _, item := range items {
		_, isObject := item.(object)
		switch {
		case item == nil || x.err != nil:
		case isObject != objects || scalarSchema(item) != scalarSchema(first):
			x.err = errNoSchema
		case objects && s == nil:
			s = x.schema(name, item)
		case objects:
			if other := x.schema(name, item); !s.Optional || !s.sameShape(other) {
				x.merge(s, other).Optional = false
			}
		}
	}
	if !objects && x.err == nil {
		if s = x.schema("", first); s == nil {
			x.err = cmp.Or(x.err, errNoSchema)
		}
	}
	return s
}

// merge may modify a composite schema. Types that conflict are found when the values are converted.
func (x *expander) merge(into, from *Schema) *Schema {
	switch {
	case into == optionalBytes:
		return from
	case x.err != nil || into.Type != from.Type:
	case into.Type == Array:
		into.Items = x.merge(into.Items, from.Items)
	case into.Type == Struct:
		for likely, f := range from.Fields {
			if i := x.find(into, f.Name, likely); i >= 0 {
				into.Fields[i].Schema = x.merge(into.Fields[i].Schema, f.Schema)
			} else if into.Fields = append(into.Fields, f); len(into.Fields) > maxFields || x.err != nil {
				x.err = cmp.Or(x.err, errTooLarge)
				break
			}
		}
	}
	return into
}

// find charges a search to the size limit, which bounds its time too.
func (x *expander) find(s *Schema, name string, likely int) int {
	i := s.fieldIndex(name, likely)
	if i != likely {
		x.grow(len(s.Fields) / 16)
	}
	return i
}

func (x *expander) value(s *Schema, n node, name string) any {
	switch v := n.(type) {
	case nil:
		if !s.Optional {
			x.err = cmp.Or(x.err, fmt.Errorf("has null among objects with different fields in array %.100q", name))
		}
		return nil
	case hugeInteger:
		x.err = cmp.Or(x.err, fmt.Errorf("has an integer of more than 64 bits in field %.100q", name))
		return nil
	case []node:
		if s.Type == Array {
			for i := 0; i < len(v) && x.err == nil; i++ {
				v[i] = x.value(s.Items, v[i], name)
			}
			return v
		}
	case object:
		if s.Type == Struct {
			return x.fields(s, v)
		}
	default:
		if s == scalarSchema(n) {
			return n
		}
	}
	x.err = cmp.Or(x.err, fmt.Errorf("has values of different types in field %.100q of an array", name))
	return nil
}

func (x *expander) fields(s *Schema, members object) []any {
	values, next := make([]any, len(s.Fields)), 0
	for _, f := range s.Fields {
		x.grow(len(f.Name) + len(`"":null,`))
	}
	for i := 0; i < len(members) && x.err == nil; i++ {
		if at := x.find(s, members[i].name, next); at >= 0 {
			values[at], next = x.value(s.Fields[at].Schema, members[i].value, members[i].name), at+1
		}
	}
	return values
}
